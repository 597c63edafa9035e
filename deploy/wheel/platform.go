package main

import (
	"bytes"
	"debug/elf"
	"debug/macho"
	"errors"
	"fmt"
)

// buildVersion is the load command of a Mach-O file that names the oldest macOS for it.
const buildVersion = 0x32

// platformsOf returns the sorted tags by which pip decides whether a wheel fits a machine. They come from the program
// itself, so they stay right when a new Go needs a newer macOS.
func platformsOf(program []byte) ([]string, error) {
	if f, err := elf.NewFile(bytes.NewReader(program)); err == nil {
		return linuxPlatforms(f)
	}
	if f, err := macho.NewFile(bytes.NewReader(program)); err == nil {
		return macPlatforms(f)
	}
	return nil, errors.New("the binary is no program for Linux or macOS")
}

func linuxPlatforms(f *elf.File) ([]string, error) {
	arch := map[elf.Machine]string{elf.EM_X86_64: "x86_64", elf.EM_AARCH64: "aarch64"}[f.Machine]
	if arch == "" {
		return nil, fmt.Errorf("the binary is for %s: want amd64 or arm64", f.Machine)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP { // it needs the C library of the machine that has built it
			return []string{"linux_" + arch}, nil
		}
	}
	// A static program runs with glibc and with musl. The first tag is the older name of the second.
	return []string{"manylinux2014_" + arch, "manylinux_2_17_" + arch, "musllinux_1_1_" + arch}, nil
}

func macPlatforms(f *macho.File) ([]string, error) {
	arch := map[macho.Cpu]string{macho.CpuAmd64: "x86_64", macho.CpuArm64: "arm64"}[f.Cpu]
	if arch == "" {
		return nil, fmt.Errorf("the binary is for %s: want amd64 or arm64", f.Cpu)
	}
	for _, load := range f.Loads {
		// The command has four bytes each for its kind, its length, the system and the oldest version.
		raw := load.Raw()
		if len(raw) >= 16 && f.ByteOrder.Uint32(raw) == buildVersion {
			major := f.ByteOrder.Uint32(raw[12:]) >> 16
			return []string{fmt.Sprintf("macosx_%d_0_%s", major, arch)}, nil
		}
	}
	return nil, errors.New("the binary does not name the oldest macOS that it runs on")
}
