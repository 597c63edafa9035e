package broker

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"chronik/internal/base/hint"
	"chronik/internal/server/wire"
)

// listeners are a node's open addresses.
type listeners struct {
	kafka       []kafkaListener // in the order of config.AllListeners
	raft, admin net.Listener
	registry    net.Listener // nil without registry.listen
}

// kafkaListener is an address for Kafka clients.
type kafkaListener struct {
	net.Listener
	as *wire.Listener
}

// listenKafka opens the addresses for Kafka clients.
func (b *Broker) listenKafka() (_ []kafkaListener, err error) {
	var all []kafkaListener
	defer func() {
		if err != nil {
			closeAll(all)
		}
	}()
	if b.clients == nil { // the addresses are opened again for a new identity
		if b.clients, err = b.certs.ForClients(); err != nil {
			return nil, err
		}
	}
	for i, l := range b.opt.Config.AllListeners() {
		setting := "kafka.listen"
		if i > 0 {
			setting = "kafka.listeners"
		}
		opened, err := b.opt.Net.listen(l.Listen)
		if err != nil {
			return nil, listenError(setting, l.Listen, err)
		}
		all = append(all, kafkaListener{opened, b.clients[i]})
	}
	return all, nil
}

func closeAll(all []kafkaListener) {
	for _, l := range all {
		_ = l.Close() // closed already if it was served
	}
}

// takeFreePorts opens the addresses with port 0, and writes their ports into the settings. They stay open, so that no
// other program can take them. The next call of Net.listen for such an address gets its listener.
func takeFreePorts(opt *Options) (release func(), _ error) {
	network, taken := opt.Net, map[string]net.Listener{}
	opt.Net.Listen = func(addr string) (net.Listener, error) {
		if l := taken[addr]; l != nil {
			delete(taken, addr)
			return l, nil
		}
		return network.listen(addr)
	}
	release = func() {
		for _, l := range taken {
			_ = l.Close() // no connection was accepted yet
		}
	}
	return release, opt.Config.TakeFreePorts(func(setting, addr string) (int, error) {
		l, err := network.listen(addr)
		if err != nil {
			return 0, listenError(setting, addr, err)
		}
		port := l.Addr().(*net.TCPAddr).Port
		taken[net.JoinHostPort(hostOf(addr), strconv.Itoa(port))] = l
		return port, nil
	})
}

// listen opens all ports.
func (b *Broker) listen() (*listeners, error) {
	ls, err := b.listenAgain()
	if err != nil {
		return nil, err
	}
	addr := b.opt.Config.Admin.Listen
	if ls.admin, err = b.opt.Net.listen(addr); err != nil {
		ls.close()
		return nil, listenError("admin.listen", addr, err)
	}
	addr = b.opt.Config.Registry.Listen
	if addr == "" {
		return ls, nil
	}
	if ls.registry, err = b.opt.Net.listen(addr); err != nil {
		ls.close()
		return nil, listenError("registry.listen", addr, err)
	}
	return ls, nil
}

// listenAgain opens the ports that a node has closed at its stop. The HTTP ports stay open.
func (b *Broker) listenAgain() (*listeners, error) {
	ls := &listeners{}
	var err error
	if ls.kafka, err = b.listenKafka(); err != nil {
		return nil, err
	}
	addr := b.opt.Config.Raft.Listen
	if ls.raft, err = b.opt.Net.listen(addr); err != nil {
		ls.close()
		return nil, listenError("raft.listen", addr, err)
	}
	return ls, nil
}

func listenError(setting, addr string, err error) error {
	advice := fmt.Sprintf("is %s an address of this machine? %s says where to listen", addr, setting)
	if errors.Is(err, syscall.EADDRINUSE) {
		advice = fmt.Sprintf("another process, perhaps another node, listens there; choose another %s", setting)
	}
	return &hint.Error{Msg: fmt.Sprintf("cannot listen on %s (%s)", addr, setting), Hint: advice, Err: err}
}

func (ls *listeners) close() {
	closeAll(ls.kafka)
	for _, l := range []net.Listener{ls.raft, ls.admin, ls.registry} {
		if l != nil {
			_ = l.Close() // no connection was accepted yet
		}
	}
}
