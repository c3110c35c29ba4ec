/* Preloaded into linux.uml, so that it runs on processors whose extended register state is larger than it expects.

   Debian 12's UML saves 2.7 kB of that state. With AMX, the host kernel accepts only a write of the whole 11 kB
   (xstateregs_set in arch/x86/kernel/fpu/regset.c), so every program in the guest would die immediately. This wrapper
   transfers the whole area and leaves the part that UML does not know unchanged. That is safe because the layout is
   architectural, and a shorter area is a prefix of a longer one (Intel SDM volume 1, section 13.4). */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/types.h>
#include <sys/uio.h>

long ptrace(enum __ptrace_request request, ...)
{
    long (*libc)(long, pid_t, void *, void *) = (long (*)(long, pid_t, void *, void *))dlsym(RTLD_NEXT, "ptrace");
    va_list rest;
    va_start(rest, request);
    pid_t pid = va_arg(rest, pid_t);
    void *address = va_arg(rest, void *);
    struct iovec *caller = va_arg(rest, void *);
    va_end(rest);

    if ((request != PTRACE_GETREGSET && request != PTRACE_SETREGSET) || (long)address != NT_X86_XSTATE)
        return libc(request, pid, address, caller);
    static char area[1 << 16]; /* static: UML's stacks are only 16 kB, and only one of its threads traces */
    struct iovec whole = {area, sizeof area};
    if (libc(PTRACE_GETREGSET, pid, address, &whole))
        return -1;
    size_t known = caller->iov_len < whole.iov_len ? caller->iov_len : whole.iov_len;
    if (request == PTRACE_SETREGSET) {
        memcpy(area, caller->iov_base, known);
        return libc(PTRACE_SETREGSET, pid, address, &whole);
    }
    memcpy(caller->iov_base, area, known);
    caller->iov_len = known;
    return 0;
}
