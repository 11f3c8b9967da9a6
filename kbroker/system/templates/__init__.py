"""A template: a process that gives a test's process workers that have done their imports.

For each worker, the test's process gets one end of a socket pair. The template keeps the other end
open beside the worker, so that the test sees it close only when the worker has exited and its job
is finished. When the test's process ends in whatever way, the template ends its workers and itself.

While a test runs, clocks, sockets and files may be replaced by freezegun, time-machine, gevent or
pyfakefs. `TemplateProcess` must not notice. Therefore it takes the system's functions when it is
imported, uses C's sockets, whose timeouts the system keeps, and opens no file.
"""

import sys

if sys.platform == "win32":
    from . import windows as _system
else:
    from . import posix as _system

TemplateProcess = _system.TemplateProcess
run_template = _system.run_template
