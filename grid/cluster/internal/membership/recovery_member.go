package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/spacegrid/spacegrid/grid/cluster/internal/gossip"
	"github.com/spacegrid/spacegrid/grid/internal/control"
	"github.com/spacegrid/spacegrid/grid/internal/rpc"
	"github.com/spacegrid/spacegrid/internal/disk/folder"
	"github.com/spacegrid/spacegrid/internal/status/recovery"
)

// metaRecovery is the key of the metadata record that holds a recoveryOrder. It is empty once that is done.
const metaRecovery = "recovery"

// recoveryOrder is a member's part in a recovery. It is persisted, and lasts until every group serves again.
// Until then the member accepts partitions that no store has, and forms no cluster without all of Members.
type recoveryOrder struct {
	Members []control.MemberID `json:"members"`
	Gossip  []netip.AddrPort   `json:"gossip"` // their addresses, for a member without seeds
	// Retire says that the logs are still those of the old cluster. The next start sets them aside.
	Retire bool `json:"retire"`
}

// obeyRecovery answers rpc.CallRecover. A member that has logs stops, to be started again.
func (n *Member) obeyRecovery(body []byte) ([]byte, error) {
	var order recoveryOrder
	if err := json.Unmarshal(body, &order); err != nil {
		return nil, rpc.Malformed(err)
	}
	order.Retire = !n.blank()
	if err := n.saveRecovery(&order); err != nil {
		return nil, err
	}
	n.Log.Warn("an operator has accepted the loss of data; the cluster cold starts from the remaining stores", "members", order.Members)
	if order.Retire {
		n.cfg.Node.Dismiss(recovery.ErrRestart)
	}
	return json.Marshal(true)
}

// saveRecovery makes an order the current one. A nil order ends the recovery.
func (m *Storage) saveRecovery(order *recoveryOrder) (err error) {
	var b []byte
	if order != nil {
		b, err = json.Marshal(order)
	}
	if err == nil && m.Logs != nil {
		err = m.Logs.SetMeta(metaRecovery, b)
	}
	if err == nil {
		m.recovery.Store(order)
	}
	return err
}

// resumeRecovery loads the order of an earlier run, and sets the old logs aside if that is still to be done. A
// crash in between loses the order, which leaves an ordinary cold start.
func (m *Storage) resumeRecovery() error {
	if m.Logs == nil {
		return nil
	}
	b, err := m.meta(metaRecovery)
	if err != nil || len(b) == 0 {
		return err
	}
	order := &recoveryOrder{}
	if err := json.Unmarshal(b, order); err != nil {
		return &control.CorruptError{What: "record " + metaRecovery + " of the member", Err: err}
	}
	if order.Retire {
		if err := m.retireLogs(); err != nil {
			return fmt.Errorf("cluster: set the logs aside for the recovery: %w", err)
		}
		order.Retire = false
	}
	return m.saveRecovery(order)
}

// retireLogs replaces the logs by empty ones.
func (m *Storage) retireLogs() error {
	old := m.Logs
	m.Logs = nil
	if err := old.Close(); err != nil {
		return err
	}
	aside, err := folder.Retire(m.cfg.Logs.FS, m.cfg.Dir)
	if err != nil {
		return err
	}
	m.Log.Warn("the logs are set aside for the recovery; delete them once you have checked the data", "aside", aside)
	return m.openLogs()
}

// finishRecovery drops the order once all groups of the new cluster have begun to serve.
func (m *Storage) finishRecovery(s *control.State) {
	if order := m.recovery.Load(); order == nil || order.Retire || !AllBegun(s) {
		return
	}
	if err := m.saveRecovery(nil); err != nil {
		m.Log.Warn("the end of the recovery is not recorded", "err", err)
	}
}

// AcceptsLoss reports whether the operator has accepted the loss of what no store has.
func (m *Storage) AcceptsLoss() bool { return m.cfg.AcceptLoss || m.recovery.Load() != nil }

// Retiring reports whether the member is stopping for a recovery. It must then admit nobody to the old cluster.
func (m *Storage) Retiring() bool {
	order := m.recovery.Load()
	return order != nil && order.Retire
}

// checkPresent returns an error if too few peers are there to form a cluster.
func (m *Storage) checkPresent(peers []gossip.Peer) error {
	order := m.recovery.Load()
	switch {
	case len(peers) == 0:
		return errors.New("this member does not see itself yet")
	case order == nil && len(peers) < m.cfg.Expect:
		return fmt.Errorf("%d of %d members are there", len(peers), m.cfg.Expect)
	case order == nil:
		return nil
	}
	for _, want := range order.Members {
		if !slices.ContainsFunc(peers, func(p gossip.Peer) bool { return p.Member == want }) {
			return fmt.Errorf("the recovery waits for member %s to start", want)
		}
	}
	return nil
}
