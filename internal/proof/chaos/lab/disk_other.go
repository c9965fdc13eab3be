//go:build !linux

package lab

func cutPower(string) error { return errNoDisk }

func freezeDisk(string, bool) error { return errNoDisk }
