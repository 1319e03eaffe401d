/**
 * The Python code that listens to pytest and unittest once a process imports them. It expects
 * `EVENTS` and `RUNS_ALL`.
 */
import { INSIDE_RUNNER } from './protocol.ts';

const REPORTING = String.raw`
import os, sys
from _json import encode_basestring_ascii as quote  # the project may have a json.py

class Run:
    # Tests replace these functions with mocks, clear the environment, and close descriptors that they do not know.
    open, write, close, getpid = os.open, os.write, os.close, os.getpid
    is_active = False

    def __init__(self, runner):
        self.pid, self.path = os.getpid(), f"{EVENTS}/{os.urandom(8).hex()}"
        self.planned, self.states, self.finished, self.fits = {}, {}, set(), True
        self.reasons = {}
        self.emit("start", runner=runner, directory=os.getcwd(), package=os.environ.get("npm_package_name", ""))

    def emit(self, type, **fields):
        line = ",".join(f'"{name}":{quote(str(value))}' for name, value in dict(fields, type=type).items())
        try:
            if self.getpid() == self.pid:
                log = self.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
                self.write(log, b"{%s}\n" % line.encode())
                self.close(log)
        except OSError:
            self.fits = False

    # A mistake in a hook must not reach the runner.
    def guard(self, hook, *arguments):
        try:
            hook(*arguments)
        except Exception:
            self.fits = False

    def record(self, key, state):
        if self.states.get(key) != "fail":
            self.states[key] = state

    def finish(self, key):
        if key in self.states:
            self.finished.add(key)
            self.emit("test", state=self.states.pop(key), reason=self.reasons.get(key, ""), **self.planned[key])

    def __enter__(self):
        Run.is_active = True
        os.environ["${INSIDE_RUNNER}"] = "1"
        return self

    def __exit__(self, kind, error, traceback):
        Run.is_active = False
        os.environ.pop("${INSIDE_RUNNER}", None)
        for key in self.planned:
            if key not in self.finished:
                self.states.setdefault(key, "unreached")
            self.finish(key)
        if kind is not None:
            self.emit("error", file="", message=f"the runner stopped with {kind.__name__}")
        self.emit("end" if self.fits else "unsupported")
`;

/**
 * The plugin is not named in PYTEST_PLUGINS, because pytest would then fail wherever it cannot
 * import it.
 */
const PYTEST = String.raw`
def pytest_prepare(original, *arguments, **options):
    try:
        return original(*arguments, **options)
    except Exception as error:
        with Run("pytest") as run:
            run.fits = type(error).__name__ == "ConftestImportFailure"
            run.emit("load-error", file=getattr(error, "path", ""))
        raise

def pytest_session(original, config, *arguments, **options):
    with Run("pytest") as run:
        run.guard(listen_to_pytest, run, config)
        if RUNS_ALL and config.getoption("maxfail", 0):
            run.guard(remove_maxfail, config)
        status = original(config, *arguments, **options)
        # 3 and 4 are internal and usage errors.
        run.fits &= status not in (3, 4) and not config.getoption("collectonly", False)
        return status

def remove_maxfail(config):
    config.option.maxfail = 0
    # The workers of xdist parse the arguments again.
    words = list(config.invocation_params.args)
    words.insert(words.index("--") if "--" in words else len(words), "--maxfail=0")
    object.__setattr__(config.invocation_params, "args", tuple(words))

def listen_to_pytest(run, config):
    import pytest
    failures = []

    def plan(nodeid, location=None):
        path = nodeid.split("::")[0]
        file = f"{config.rootpath}/{path}"
        name = os.path.relpath(file, config.invocation_params.dir) + nodeid[len(path):]
        if location and location[0] != path and config.getoption("verbose", 0) > 1:
            name += " <- " + location[0]  # as pytest -vv shows an inherited test
        run.planned[nodeid] = dict(file=file, name=name)

    def skip_reason(report):
        if hasattr(report, "wasxfail"):
            return "expected to fail"
        return str(report.longrepr[-1]).partition("Skipped: ")[2] if isinstance(report.longrepr, (tuple, list)) else ""

    def on_report(report):
        if report.nodeid not in run.planned or hasattr(report, "node"):  # xdist collects no locations
            plan(report.nodeid, report.location)
        is_subtest = hasattr(report, "context")
        if report.failed:
            failures.append(report.when)
            run.record(report.nodeid, "fail")
        elif report.outcome not in ("passed", "skipped"):  # a plugin repeats the test
            run.states.pop(report.nodeid, None)
        elif not is_subtest and (report.skipped or report.when == "call"):
            run.record(report.nodeid, "skip" if report.skipped else "pass")
            run.reasons[report.nodeid] = skip_reason(report)
        if report.when == "teardown":
            run.finish(report.nodeid)

    def on_finish(session):
        if "collect" in failures and session.shouldfail:
            run.emit("gap", what="the test files that pytest did not collect")
        if session.testsfailed > len(failures):
            run.emit("error", file="", message="a pytest plugin failed the run, as for a coverage threshold")

    class Plugin:
        def pytest_collection_finish(self, session):
            run.guard(lambda: [plan(item.nodeid, item.location) for item in session.items])
        @pytest.hookimpl(optionalhook=True)
        def pytest_xdist_node_collection_finished(self, ids):
            run.guard(lambda: [plan(nodeid) for nodeid in ids])
        def pytest_collectreport(self, report):
            if report.failed:
                failures.append("collect")
                run.emit("load-error", file=report.nodeid.split("::")[0])
            elif report.skipped:
                run.guard(lambda: run.emit("skipped-group", file=f"{config.rootpath}/{report.fspath}", reason=skip_reason(report)))
        def pytest_runtest_logreport(self, report):
            run.guard(on_report, report)
        def pytest_keyboard_interrupt(self, excinfo):
            if excinfo.typename != "Interrupted":  # how pytest stops after failures that it has reported
                run.fits &= bool(run.finished)
                run.emit("error", file="", message=f"the runner stopped with {excinfo.typename}")
        def pytest_sessionfinish(self, session):
            run.guard(on_finish, session)

    config.pluginmanager.register(Plugin())
`;

/**
 * Listens to the documented methods of `TestResult`, through which Django also replays the results
 * of parallel workers.
 */
const UNITTEST = String.raw`
def unittest_run(original, runner, test):
    def run_suite(result):
        with Run("unittest") as run:
            run.guard(listen_to_unittest, run, test, result)
            try:
                return test(result)
            except Exception:  # without tblib, Django's parallel run ends like this at any failure, and names none
                run.fits = False
                raise
    return original(runner, run_suite)

def listen_to_unittest(run, suite, result):
    from unittest.suite import BaseTestSuite

    def plan(test):
        module = type(test).__module__
        if isinstance(test, BaseTestSuite):
            for child in test:
                plan(child)
        elif module != "unittest.loader":
            file = test.id().startswith(module + ".") and getattr(sys.modules.get(module), "__file__", "")
            run.planned[test.id()] = dict(file=file or "", name=test.id())

    def on_result(state, test, reason=""):
        kind = type(test).__name__
        if kind == "_FailedTest":
            run.emit("load-error", file=test._testMethodName.replace(".", "/") + ".py")
        elif kind == "_ErrorHolder" and state == "fail":  # its id is like "setUpClass (module.Class)"
            run.emit("error", file="", message=test.id() + " failed")
        elif kind == "_ErrorHolder":
            scope = test.id().partition("(")[2][:-1] + "."
            for key in run.planned:
                if key.startswith(scope) and key not in run.finished:
                    run.states[key], run.reasons[key] = "skip", reason
        elif kind == "_SubTest":  # a test with a skipped subtest gets no result of its own
            on_result("pass" if state == "skip" else state, test.test_case)
        elif kind == "ModuleSkipped":
            run.emit("skipped-group", file="", reason=reason)
        else:
            plan(test)
            run.record(test.id(), state)
            run.reasons[test.id()] = reason

    def listen(name, listener):
        original = getattr(result, name)
        def method(*arguments, **options):
            run.guard(listener, *arguments, *options.values())
            return original(*arguments, **options)
        setattr(result, name, method)

    plan(suite)
    for owner in (result, suite):  # Django's parallel suite passes the setting to its workers
        if RUNS_ALL and getattr(owner, "failfast", False):
            owner.failfast = False
    states = dict(Success="pass", Failure="fail", Error="fail", UnexpectedSuccess="fail")
    for name, state in states.items():
        listen("add" + name, lambda test, *_, state=state: on_result(state, test))
    listen("addSkip", lambda test, reason: on_result("skip", test, reason))
    listen("addExpectedFailure", lambda test, error: on_result("skip", test, "expected to fail"))
    listen("addSubTest", lambda test, subtest, error: error and on_result("fail", test))
    listen("stopTest", lambda test: run.finish(test.id()))
`;

export const PYTHON_RUNNER_HOOKS: string = String.raw`${REPORTING}${PYTEST}${UNITTEST}
# tox does not pass PYTHONPATH on.
def tox_request(original, request, *arguments, **options):
    original(request, *arguments, **options)
    env = request.env = dict(getattr(request, "env", {}))
    env["PYTHONPATH"] = ":".join(filter(None, [HERE, env.get("PYTHONPATH")]))

HOOKS = {
    "_pytest.config": ("", "_prepareconfig", pytest_prepare),
    "_pytest.main": ("", "wrap_session", pytest_session),
    "unittest.runner": ("TextTestRunner", "run", unittest_run),
    "tox.execute.request": ("ExecuteRequest", "__init__", tox_request),
}

def patch(module, class_name, name, hook):
    owner = getattr(module, class_name, module)
    original = getattr(owner, name, None)
    def patched(*arguments, **options):
        return original(*arguments, **options) if Run.is_active else hook(original, *arguments, **options)
    if original is not None:
        setattr(owner, name, patched)

class Finder:
    def find_spec(self, name, path=None, target=None):
        if name not in HOOKS:
            return None
        from importlib.machinery import PathFinder, SourceFileLoader
        spec = PathFinder.find_spec(name, path)
        if spec and isinstance(spec.loader, SourceFileLoader):
            execute = spec.loader.exec_module
            spec.loader.exec_module = lambda module: execute(module) or patch(module, *HOOKS[name])
            return spec

if "${INSIDE_RUNNER}" not in os.environ:
    sys.meta_path.insert(0, Finder())
`;
