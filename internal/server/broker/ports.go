package broker

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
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

// serveKafka serves clients on all addresses.
func (s *session) serveKafka() {
	for _, l := range s.ls.kafka {
		s.tasks.Go(func() {
			if err := s.wire.ServeAs(l.Listener, l.as); err != nil && !errors.Is(err, wire.ErrServerClosed) {
				s.endWith(fmt.Errorf("kafka address %s stopped: %w", l.as.Name, err))
			}
		})
	}
	for _, l := range s.cfg.AllListeners()[1:] {
		s.log.Info("serving Kafka clients", "listener", l.Name, "accepts", l.Accepts, "addr", l.Listen, "advertised",
			l.Advertised)
	}
}

// furtherListeners returns the addresses of kafka.listeners for the metadata, in order of their names.
func furtherListeners(cfg *config.Config) []metadata.Listener {
	var all []metadata.Listener
	for _, l := range cfg.AllListeners()[1:] {
		host, port, _ := net.SplitHostPort(l.Advertised) // valid after Load
		n, _ := strconv.Atoi(port)
		all = append(all, metadata.Listener{Name: l.Name, Host: host, Port: int32(n)})
	}
	slices.SortFunc(all, func(a, b metadata.Listener) int { return strings.Compare(a.Name, b.Name) })
	return all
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

// listenAgain opens the ports that a session has closed. The HTTP ports stay open.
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

// fewFiles is the limit of open files below which a node with many replicas or clients may run out of them.
const fewFiles = 4096

// maxConns is the limit of concurrent Kafka connections. Clients get only a share of the open files (fileShares).
func (s *session) maxConns() int {
	files := openFiles()
	n := s.cfg.MaxConnections(files)
	if files > 0 && (files < fewFiles || n > files*3/4) {
		s.log.Warn("the limit of open files is low (ulimit -n)", "files", files, "connections", n)
	}
	return n
}
