/**
 * The Python code that records executed lines, for Python 3.6 and later. It appends each event to
 * `LOG` when it first happens, so nothing is lost if a process forks, is killed or calls
 * `os._exit`. An event is a line of tab-separated fields:
 *
 * - `code INDEX LINES`: the lines of the file that have bytecode, once per Python version
 * - `ran INDEX LINE`
 * - `test INDEX PATH`: a test file ran a changed line. The path is empty if it is unknown.
 * - `copy INDEX`: a module of the same name ran from another place
 * - `project`: some file of the checkout ran
 * - `displaced`, `isolated`: part of the run was not traced
 *
 * If the project runs coverage.py, as with pytest-cov, the hook also has it write a report of the
 * changed files to `REPORTS`.
 */

/** Expects `HERE`, `ROOT`, `LOG`, `REPORTS` and `FILES`, a list of (path, changed lines). */
export const TRACER: string = String.raw`
import atexit, os, sys
# Tests replace functions of os with mocks, and close descriptors that they do not know.
from posix import close, getcwd, open as open_fd, stat, write

APPEND = os.O_WRONLY | os.O_APPEND
# Finding the current test is slow, so it is given up for a file whose changed lines run more often than this.
LOOKUPS_MAX = 20000
START = getcwd()
environ, normpath, get_frame = os.environ, os.path.normpath, sys._getframe
logged = set()

def log(*fields):
    if fields in logged:
        return
    try:
        fd = open_fd(LOG, APPEND)
        try:
            write(fd, ("\t".join(map(str, fields)) + "\n").encode("utf-8", "replace"))
        finally:
            close(fd)
        logged.add(fields)
    except OSError:
        pass

def identity(path):
    try:
        found = stat(path)
        return found.st_dev, found.st_ino
    except (OSError, ValueError):
        return None

class File:
    def __init__(self, index, path, changed):
        self.index, self.path, self.changed = index, os.path.join(ROOT, path), set(changed)
        self.identity, self.ran, self.lookups = identity(self.path), set(), 0
        top = os.path.dirname(self.path)
        while top != ROOT and os.path.exists(os.path.join(top, "__init__.py")):
            top = os.path.dirname(top)
        self.module_path = self.path[len(top):]

    def hit(self, line, frame):
        if line not in self.ran:
            self.ran.add(line)
            log("ran", self.index, line)
        if line in self.changed:
            self.lookups += 1
            test = current_test(frame) if self.lookups < LOOKUPS_MAX else ""
            log("test", self.index, test)
            if not test:
                self.changed = ()

def current_test(frame):
    case = None
    while frame is not None:
        code = frame.f_code
        if code.co_filename.startswith("<frozen importlib"):
            return ""  # what runs during an import affects all later tests
        if code.co_name == "run" and code.co_filename.endswith("unittest/case.py"):
            case = frame
        frame = frame.f_back
    name = environ.get("PYTEST_CURRENT_TEST", "")
    if name.endswith("(call)"):
        name = name.split("::")[0]
    elif case is not None and not name:
        name = getattr(sys.modules.get(type(case.f_locals.get("self")).__module__), "__file__", None) or ""
    else:
        return ""  # later tests may share a fixture
    path = normpath(START + "/" + name if name[:1] != "/" else name)
    return path[len(ROOT) + 1:] if path.startswith(ROOT + "/") and path.endswith(".py") and identity(path) else ""

files = [File(index, path, changed) for index, (path, changed) in enumerate(FILES)]
by_name = {}

def find_file(name):
    found = None
    if name.endswith(".py"):
        own = identity(name) or identity(START + "/" + name)
        if name[:1] != "/" or name.startswith(ROOT + "/"):
            log("project")
        for file in files:
            if own == file.identity:
                found = file
            elif name.endswith(file.module_path):
                log("copy", file.index)
    by_name[name] = found
    return found

def code_lines(code):
    if hasattr(code, "co_lines"):
        lines = {line for _, _, line in code.co_lines() if line}
    else:
        lines, line = set(), code.co_firstlineno
        for size, step in zip(code.co_lnotab[::2], code.co_lnotab[1::2]):
            if size:
                lines.add(line)
            line += step - 256 if step > 127 else step
        lines.add(line)
    for constant in code.co_consts:
        if isinstance(constant, type(code)):
            lines |= code_lines(constant)
    return lines

def log_code_lines():
    try:
        os.mkdir(LOG + "-%d.%d" % sys.version_info[:2])
    except OSError:
        return  # another process does it
    for file in files:
        try:
            with open(file.path, "rb") as source:
                code = compile(source.read(), file.path, "exec", dont_inherit=True)
            log("code", file.index, ",".join(map(str, code_lines(code))))
        except Exception:
            pass

def monitor():
    monitoring = getattr(sys, "monitoring", None)
    free = [tool for tool in (4, 3) if monitoring and monitoring.get_tool(tool) is None]
    if not free:
        return False
    tool, events = free[0], monitoring.events
    def on_start(code, offset):
        name = code.co_filename
        if by_name[name] if name in by_name else find_file(name):
            monitoring.set_local_events(tool, code, events.LINE)
        return monitoring.DISABLE
    def on_line(code, line):
        file = by_name[code.co_filename]
        file.hit(line, get_frame(1))
        return None if line in file.changed else monitoring.DISABLE
    monitoring.use_tool_id(tool, "skein")
    monitoring.register_callback(tool, events.PY_START, on_start)
    monitoring.register_callback(tool, events.LINE, on_line)
    monitoring.set_events(tool, events.PY_START)
    return True

def trace():
    import threading
    tracers = {}
    def line_tracer(file):
        ran = file.ran
        def on_line(frame, event, argument):
            if event == "line":
                line = frame.f_lineno
                if line not in ran or line in file.changed:
                    file.hit(line, frame)
            return on_line
        return on_line
    def on_call(frame, event, argument):
        try:
            return tracers[frame.f_code.co_filename]
        except KeyError:
            pass
        name = frame.f_code.co_filename
        file = find_file(name)
        tracers[name] = file and line_tracer(file)
        return tracers[name]
    # A debugger or coverage.py replaces the trace function, and Python removes it after a RecursionError.
    def watch(install):
        def settrace(function):
            if function is not on_call:
                log("displaced")
            install(function)
        install(on_call)
        return settrace
    atexit.register(lambda gettrace=sys.gettrace: gettrace() is on_call or log("displaced"))
    threading.settrace = watch(threading.settrace)
    sys.settrace = watch(sys.settrace)

def child_environment(argv, variables):
    # Returns the variables with the hook added if the child may be a Python that would miss it, or else None.
    argv, here, path = [os.fsencode(word) for word in argv or ()], os.fsencode(HERE), variables.get(b"PYTHONPATH")
    program = argv[0].rpartition(b"/")[2] if argv else b""
    for word in argv[1:] if program.startswith(b"python") else ():
        if word[:1] != b"-" or word[1:2] in (b"c", b"m", b"W", b"X", b"-"):
            break
        if set(word) & set(b"IES"):
            log("isolated")
    if program in (b"sh", b"bash", b"env") and any(b"PYTHONPATH=" in word for word in argv):
        log("isolated")
    if here in (path or b"").split(b":") or not (path or program.startswith((b"python", b"pytest"))):
        return None
    return {**variables, b"PYTHONPATH": here + b":" + path if path else here}

def follow_children():
    import _posixsubprocess
    fork_exec = _posixsubprocess.fork_exec
    def fork_with_hook(*arguments):
        env = arguments[5]
        added = child_environment(arguments[0], os.environb if env is None else dict(entry.split(b"=", 1) for entry in env))
        if added is not None:
            arguments = arguments[:5] + ([b"=".join(pair) for pair in added.items()],) + arguments[6:]
        return fork_exec(*arguments)
    _posixsubprocess.fork_exec = fork_with_hook
    if hasattr(sys.modules.get("subprocess"), "_fork_exec"):
        sys.modules["subprocess"]._fork_exec = fork_with_hook
    def with_hook(start):
        def start_with_hook(path, argv, env, **options):
            given = os.environb if env is None else {os.fsencode(name): os.fsencode(value) for name, value in env.items()}
            return start(path, argv, child_environment(argv, given) or env, **options)
        return start_with_hook
    for name in ("posix_spawn", "posix_spawnp", "execve"):
        if hasattr(os, name):
            setattr(os, name, with_hook(getattr(os, name)))

def report_coverage_py():
    module = sys.modules.get("coverage")
    if not hasattr(module, "Coverage") or "PYTEST_XDIST_WORKER" in environ:
        return
    try:
        os.chdir(START)
        coverage = module.Coverage()
        # A data file from before the check describes other code.
        if stat(coverage.get_option("run:data_file")).st_ctime < stat(HERE + "/sitecustomize.py").st_ctime:
            return
        coverage.load()
        measured = {identity(path) for path in coverage.get_data().measured_files()}
        paths = [file.path for file in files if file.identity in measured]
        if paths:
            coverage.xml_report(morfs=paths, outfile=REPORTS + "/coverage-%d.xml" % os.getpid(), ignore_errors=True)
    except Exception:
        pass

atexit.register(report_coverage_py)
log_code_lines()
follow_children()
monitor() or trace()
`;
