# The results of a release that the current program doesn't repeat, each with the reason why it was wrong.

- case: a count with a point for thousands
  releases: [ 0.2.0 ]
  facts: config check
  reason: 8.192 was read as 8, a thousandth of what its author meant.

- case: an empty admin token
  releases: [ 0.2.0 ]
  facts: config check
  reason: A variable that was empty by mistake opened the admin API to every local user.

- case: a secrets file with a comment
  releases: [ 0.2.0 ]
  facts: 'signed with "# since May"'
  reason: The comment was a secret that anybody could guess.

- case: a password with a trailing newline
  releases: [ 0.2.0 ]
  facts: Authorization is
  reason: The line end of a variable was sent as part of the password. A request has one password, so the relay warns.

- case: too many requests with the class of permanent statuses
  releases: [ 0.2.0 ]
  facts: exit code 0|1 dead
  reason: A receiver that only limited its rate lost the event to the dead letters. config check names the change.

- case: a destination is saved with another tenant
  releases: [ 0.2.0 ]
  facts: DELIVERED|^POST /saved
  reason: One tenant got the event of another.

- case: a paused destination is saved by DELETE and INSERT
  releases: [ 0.3.0 ]
  facts: DEAD
  reason: The event died although its destination existed.

- case: release 0.2.0 has parked an event before its destination was saved
  releases: [ 0.3.0 ]
  facts: DEAD
  reason: The event died although its destination existed.

- case: a client copies a URL with a hidden query
  releases: [ 0.3.0 ]
  facts: shop=xxxxx
  reason: The mask was stored and sent in place of the value.

- case: a row with computed numbers
  releases: [ 0.3.0 ]
  facts: INVALID|state_reason
  reason: A row that had worked got no more events.

- case: a Zendesk retry of an event that release 0.2.0 has stored
  releases: [ 0.3.0 ]
  facts: 2 rows
  reason: The event was handled twice.
