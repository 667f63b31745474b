"""A library that is loaded into nodes before libc, and whose controls a test sets at run time."""

import os
import pathlib
import shutil
import struct
import subprocess

from cluster import Node

CONTROL = struct.Struct("l")
CONTROLS_MAX = 8

# Each node maps its own file, so reading a control costs no system call.
PROLOGUE = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static const volatile long* controls;

__attribute__((constructor)) static void map_controls(void) {
  const int file = open(getenv(FILE_VARIABLE), O_RDONLY | O_CLOEXEC);
  void* const page = mmap(NULL, getpagesize(), PROT_READ, MAP_SHARED, file, 0);
  if (page == MAP_FAILED) abort();
  close(file);
  controls = page;
}

static long control(int index) { return controls ? controls[index] : 0; }

#define REAL(name) ({ static typeof(&name) real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })
"""


class Preload:
    """Compiles the C code `source`, in which `control(i)` is a number that starts at 0 and
    `REAL(f)` is libc's function. The controls of a node keep their values when it restarts."""

    def __init__(self, directory: pathlib.Path, name: str, source: str) -> None:
        self._library = pathlib.Path(directory) / f"{name}.so"
        self._variable = f"{name.upper()}_FILE"
        compiler = shutil.which("cc") or shutil.which("gcc")
        assert compiler, "no C compiler"
        subprocess.run([compiler, "-shared", "-fPIC", "-O1", "-Wall", "-o", self._library,
                        f'-DFILE_VARIABLE="{self._variable}"', "-x", "c", "-", "-ldl"],
                       input=PROLOGUE + source, text=True, check=True)
        # The loader only warns of a library that it cannot load, as with a space in the path.
        trial = subprocess.run(["true"], capture_output=True, text=True, check=True, env={
            **os.environ, "LD_PRELOAD": str(self._library), self._variable: "/dev/zero"})
        assert not trial.stderr, trial.stderr

    def environment(self, node: Node) -> dict[str, str]:
        """The variables that load this library and no other."""
        return {"LD_PRELOAD": str(self._library), self._variable: str(self._file(node))}

    def attach(self, node: Node) -> None:
        """Adds this library to those that `node` loads when it next starts."""
        others = node.environment.get("LD_PRELOAD", "")
        node.environment.update(self.environment(node),
                                LD_PRELOAD=f"{others} {self._library}".lstrip())

    def _set(self, node: Node, index: int, value: int) -> None:
        with open(self._file(node), "r+b") as file:
            os.pwrite(file.fileno(), CONTROL.pack(value), index * CONTROL.size)

    def _file(self, node: Node) -> pathlib.Path:
        path = self._library.with_name(f"{self._library.stem}-{node.id}")
        if not path.exists():
            path.write_bytes(bytes(CONTROLS_MAX * CONTROL.size))
        return path
