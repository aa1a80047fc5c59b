package production

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Webhook is a request of the partner hub, which has the preset github.
type Webhook struct {
	ID, Body, Secret string
	Path             string // below /webhooks/; "" for hub
}

// Post returns nil if the inbox at an address has acknowledged the webhook.
func (w Webhook) Post(client *http.Client, address string) error {
	url := "http://" + address + "/webhooks/" + cmp.Or(w.Path, "hub")
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(w.Body))
	if err != nil {
		return err
	}
	mac := hmac.New(sha256.New, []byte(w.Secret))
	mac.Write([]byte(w.Body))
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)))
	request.Header.Set("X-GitHub-Delivery", w.ID)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	if response.StatusCode/100 != 2 {
		return errors.New(response.Status)
	}
	return nil
}
