// Package past tests 'chronik restore --at' with real processes ('make past'). Clients copy one topic to another in
// transactions, while nodes die and the object store fails. Then random restore points are restored and compared with
// the history of the clients.
package past
