package tpcb

import (
	"context"
	"time"

	"github.com/spacegrid/spacegrid/grid"
	"github.com/spacegrid/spacegrid/processingunit"
)

// The names of the unit and of its spaces.
const (
	Name     = "tpcb"
	Accounts = "accounts"
	Tellers  = "tellers"
	Branches = "branches"
	History  = "history"
)

// Row is an account, a teller or a branch.
type Row struct {
	ID      int64  `grid:"id,key"`
	Branch  int64  `grid:"branch"`
	Balance int64  `grid:"balance"`
	Filler  string `grid:"filler"`
}

// Record is an entry of the history.
type Record struct {
	ID      string    `grid:"id,key"`
	Account int64     `grid:"account"`
	Teller  int64     `grid:"teller"`
	Branch  int64     `grid:"branch"`
	Delta   int64     `grid:"delta"`
	Time    time.Time `grid:"time"`
}

// Request is a deposit, or a withdrawal if Delta is negative. ID becomes the key of its Record.
type Request struct {
	ID      string `grid:"id"`
	Account int64  `grid:"account,routing"`
	Teller  int64  `grid:"teller"`
	Branch  int64  `grid:"branch"`
	Delta   int64  `grid:"delta"`
}

// Deposit adds Delta to an account, a teller and a branch, and records that in the history. It returns
// the account's new balance.
var Deposit = processingunit.Method[Request, int64]{Unit: Name, Name: "deposit"}

// Unit returns the unit for one member to deploy.
func Unit() *processingunit.Unit {
	u := processingunit.New(Name)
	accounts := processingunit.Space[Row](u, Accounts)
	tellers := processingunit.Space[Row](u, Tellers)
	branches := processingunit.Space[Row](u, Branches)
	history := processingunit.Space[Record](u, History)
	Deposit.HandleAcross(u, func(_ context.Context, tx *grid.Tx, r Request) (int64, error) {
		add := grid.Add("balance", r.Delta)
		account, err := accounts.In(tx).Change(r.Account, add)
		if err != nil {
			return 0, err
		}
		if _, err := tellers.In(tx).Change(r.Teller, add); err != nil {
			return 0, err
		}
		if _, err := branches.In(tx).Change(r.Branch, add); err != nil {
			return 0, err
		}
		return account.Balance, history.In(tx).Write(Record{
			ID: r.ID, Account: r.Account, Teller: r.Teller, Branch: r.Branch, Delta: r.Delta, Time: time.Now(),
		})
	})
	return u
}
