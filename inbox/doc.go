// Package inbox receives webhooks: it verifies the raw bytes of each, stores it once, answers immediately, and
// processes it later.
//
// This service passes Stripe's events to its [Handler], one at a time for each invoice. It leaves out the errors.
//
//	tables := inbox.Tables{Inbox: pgx.Identifier{"public", "webhook_inbox"}}
//	err := inbox.Migrate(ctx, pool, tables)
//
//	processor, err := inbox.NewProcessor(inbox.ProcessorOptions{
//		Database: pool, Tables: tables, Handler: payments, Workers: 4,
//	})
//	go processor.Run(ctx)
//
//	receiver, err := inbox.NewReceiver(inbox.Options{
//		Database: receiving, Tables: tables, Stored: processor.NoteStored,
//		Partners: []inbox.Partner{{
//			Name: "stripe", Preset: "stripe", Secrets: []string{secret}, EntityKey: []string{"json:data.object.id"},
//		}},
//	})
//	http.Handle("/webhooks/", receiver)
//
// A [Manager] lists, retries and discards stored events.
//
// # Guarantees
//
//	POST /webhooks/{partner} ─► Receiver: verify ─► INSERT … ON CONFLICT DO NOTHING ─► 200
//	                                                        │
//	Processor: claim ─► state machine ─► Handler ─► status ─┘   effect and status in one transaction
//
// An acknowledged event is stored. However often and at however many instances an event arrives, it has one row and, if
// the Handler uses the transaction that it is given, one effect. Events of one entity are processed one at a time in
// the order of their arrival, except that an event that comes too early waits. Partners take turns at the workers, and
// so do the tenants of a partner. With [Partner.TenantSecrets], no tenant can store, suppress or reorder another's
// event.
//
// docs/development/inbox.md has the rules behind this, and the known limits.
package inbox
