/**
 * The part of the preloaded script that listens to each JavaScript runner. It uses the functions
 * that node.ts defines.
 */
import { EDIT_JEST_CONFIG } from './jest-config.ts';
import { INSIDE_RUNNER } from './protocol.ts';

/**
 * Listens to the documented events of a `TestsStream`. `--test-reporter` would replace the default
 * reporter.
 */
const NODE_TEST = String.raw`
function hookNodeTest() {
  const streams = new Set();
  before(require('stream').Readable.prototype, 'on', (stream) => {
    const isInOtherRunner = streams.size === 0 && env.${INSIDE_RUNNER};
    if (isInOtherRunner || !stream.constructor || stream.constructor.name !== 'TestsStream' || streams.has(stream)) return;
    streams.add(stream);
    start('node');
    listenToNodeTest((type, listener) => stream.on('test:' + type, guarded(listener)));
  });
}

function listenToNodeTest(on) {
  const titles = [], loaded = new Set(), unfinished = new Map();
  const toPath = (file = '') => (file.startsWith('file:') ? require('url').fileURLToPath(file) : file);
  const fileOf = (test) => toPath(test.entryFile || test.file);
  // A file without tests, or one that fails outside them, is reported as a test.
  const isFile = (test) => test.nesting === 0 && path.resolve(test.name) === fileOf(test);
  // So is one in which a filter selects no test, which must not count as a passing one.
  const isFiltered = process.execArgv.some((word) => /^--test-(name-pattern|skip-pattern|only)/.test(word));
  const count = (test, step) => isFile(test) || unfinished.set(fileOf(test), (unfinished.get(fileOf(test)) || 0) + step);
  const onResult = (state) => (test) => {
    const file = fileOf(test), { type, error = {} } = test.details, isSkipped = 'skip' in test || 'todo' in test;
    const isSuite = type === 'suite' || (isFiltered && state === 'pass' && isFile(test));
    const reason = [test.skip, test.todo].find((value) => typeof value === 'string') || '';
    emitTest(file, [...titles.slice(0, test.nesting), test.name], isSkipped ? 'skip' : state, { isSuite, reason });
    if (type === 'suite' && 'skip' in test) emit('skipped-group', { file, reason });
    count(test, -1);
    if (!isFile(test)) loaded.add(file);
    if (state === 'pass' || isSkipped) return;
    if (!loaded.has(file)) emit('load-error', { file });
    if (type !== 'suite') return;
    // A suite with a known failure fails anyway, which would hide this error.
    if (error.failureType === 'hookFailed' && /after/.test(error.message)) emitError(file, error.cause);
    if (error.failureType === 'testCodeFailure') emit('gap', { what: 'the rest of the suite ' + test.name });
  };
  on('enqueue', (test) => count(test, 1));
  on('start', (test) => (titles[test.nesting] = test.name));
  on('pass', onResult('pass'));
  on('fail', onResult('fail'));
  // A file of top-level assertions did run.
  on('stderr', ({ file, message }) => message.includes('ERR_ASSERTION') && loaded.add(path.resolve(file)));
  on('diagnostic', (note) => {
    const error = /^\w+: .* activity created the error "([^]*)" (?:and|which) |^Error: (.* not meet threshold.*)/.exec(note.message);
    if (error) emitError(fileOf(note), error[1] || error[2]);
    if (!/^duration_ms /.test(note.message)) return;
    for (const [file, left] of unfinished) if (left > 0) emit('gap', { what: 'the rest of ' + file });
    emit('end');
  });
}
`;

/**
 * Appends this script, as a reporter, to the resolved configuration. `--reporters` would replace
 * the project's own.
 */
const JEST = String.raw`${EDIT_JEST_CONFIG}
function addJestReporter(result) {
  if (!result || !result.globalConfig) return result;
  const reporters = [...(result.globalConfig.reporters || [['default', {}]]), [__filename, {}]];
  const bail = SETTINGS.runsAll ? 0 : result.globalConfig.bail;
  return { ...result, globalConfig: Object.freeze({ ...result.globalConfig, reporters, bail }) };
}

module.exports = function JestReporter() {
  this.onRunStart = guarded(() => start('jest'));
  this.onTestResult = guarded((_, { testFilePath: file, testResults, testExecError: error, displayName }) => {
    const heading = displayName ? (displayName.name || displayName).split(' ')[0] : path.relative(directory, file);
    for (const test of testResults) emitTest(file, [heading, ...test.ancestorTitles, test.title], STATES[test.status] || 'skip');
    if (error && testResults.length === 0) emit('load-error', { file });
    else if (error) emitError(file, error.message || error.stack);
  });
  this.onRunComplete = guarded((_, run) => {
    if (run.testResults.length < run.numTotalTestSuites) emit('gap', { what: 'the test files after Jest stopped early' });
    emit('end');
    // Jest tells no reporter of a missed threshold.
    before(process.stderr, 'write', (_, text) => {
      for (const line of String(text).match(/Jest: .*threshold.*/g) || []) emitError('', line);
    });
  });
};
`;

/** A reporter that is called beside the configured ones, which `--reporter` would replace. */
const VITEST = String.raw`
async function hookVitest(root) {
  const planned = new Set();
  const hasFailedHook = ({ parent }) => Boolean(parent) && (parent.errors().length > 0 || hasFailedHook(parent));
  const reportFile = (testModule, hasStopped) => {
    const { moduleId: file, children, project, task } = testModule;
    const label = 'NO_COLOR' in env ? '|' + project.name + '| ' : project.name + '  ';
    const heading = (project.name ? label : '') + task.name;
    for (const test of children.allTests()) {
      const { state, note } = test.result();
      const isUnreached = state === 'pending' || (planned.has(test.id) && (hasStopped || hasFailedHook(test)));
      emitTest(file, [heading, test.fullName], STATES[state] || (isUnreached ? 'unreached' : 'skip'), { reason: note || '' });
    }
    if (children.size === 0 && testModule.errors().length > 0) return emit('load-error', { file });
    for (const suite of [testModule, ...children.allSuites()]) for (const error of suite.errors()) emitError(file, error);
  };
  const reporter = {
    onTestRunStart: () => start('vitest'),
    onTestModuleCollected({ children }) {
      for (const test of children.allTests()) if (!/skip|todo/.test(test.options.mode)) planned.add(test.id);
    },
    onTestRunEnd(testModules, errors, reason) {
      for (const testModule of testModules) reportFile(testModule, reason === 'interrupted');
      // Vitest blames whichever file is running, so the file would differ between runs.
      for (const error of errors) emitError('', error);
      if (reason === 'interrupted') emit('gap', { what: 'the test files after Vitest stopped early' });
      emit('end');
    },
  };
  const chunks = path.join(root, 'dist/chunks');
  const api = await importFile(chunks, readdirSync(chunks).find((name) => /^cli-api\..*js$/.test(name)));
  const Vitest = Object.values(api).find((value) => value && value.name === 'Vitest');
  before(Vitest.prototype, 'report', (vitest, name, ...args) => {
    if (name === 'onTestRunStart' && SETTINGS.runsAll) for (const { config } of [vitest, ...vitest.projects]) config.bail = 0;
    if (reporter[name]) reporter[name](...args);
  });
}
`;

/** Listens to the documented events of the `Runner`, because Mocha takes only one reporter. */
const MOCHA = String.raw`
function hookMocha(root) {
  const Mocha = require(root).default || require(root), { Runner, Suite } = Mocha;
  if (SETTINGS.runsAll) {
    const { bail } = Suite.prototype;
    Suite.prototype.bail = function (...args) {
      return bail.apply(this, args.map(() => false));
    };
    // Parallel workers get these options.
    before(Mocha.prototype, 'run', ({ options }) => (options.bail = false));
  }
  const reported = new Set();
  const keyOf = (test) => test.file + ' ' + test.fullTitle();
  let loading = null;
  process.on('exit', () => loading && emit('load-error', { file: loading }));
  before(Suite.prototype, 'emit', (_, event, __, file) => {
    if (!/^(pre|post)-require$/.test(event) || !file) return;
    start('mocha');
    loading = event === 'pre-require' ? path.resolve(file) : null;
  });
  before(Runner.prototype, 'emit', (runner, event, test, error) => {
    start('mocha');
    const state = { pass: 'pass', fail: 'fail', pending: 'skip' }[event];
    if (state === 'fail' && (!test.type || reported.has(test))) return emitError(test.file, error);
    if (state) {
      emitTest(test.file, test.titlePath(), state);
      reported.add(test).add(keyOf(test));
    }
    const isParallel = runner.isParallelMode && runner.isParallelMode();
    if (state === 'fail' && isParallel && (test.type === 'hook' || runner.suite.bail()))
      emit('gap', { what: 'the tests after the failure in ' + test.file });
    if (event !== 'end') return;
    runner.suite.eachTest((test) => {
      const isSelected = test.fullTitle().search(runner._grep) >= 0 !== Boolean(runner._invert);
      if (isSelected && !reported.has(keyOf(test))) emitTest(test.file, test.titlePath(), test.isPending() ? 'skip' : 'unreached');
    });
    emit('end');
  });
}
`;

/** AVA has no interface for reporters, so this listens to the events that its own reporters get. */
const AVA = String.raw`
async function hookAva(root) {
  const { default: RunStatus } = await importFile(root, 'lib/run-status.js');
  const selected = new Map(), loaded = new Set();
  let nameOf = (_, title) => title;
  const report = ({ testFile, title }, state) => emitTest(testFile, [nameOf(testFile, title)], state);
  const emitter = Object.getPrototypeOf(RunStatus.prototype);
  // The command subscribes to its API object before it starts the run.
  before(emitter, 'on', ({ options }) => SETTINGS.runsAll && options && options.failFast && (options.failFast = false));
  before(emitter, 'emit', (api, event, plan) => {
    if (event !== 'run') return;
    start('ava');
    if (plan.files.length < 2) return;
    importFile(root, 'lib/reporters/prefix-title.js').then(
      (prefix) => (nameOf = (file, title) => prefix.default(api.options.extensions, plan.filePathPrefix, file, title)),
      () => emit('unsupported'),
    );
  });
  before(RunStatus.prototype, 'emitStateChange', ({ stats }, event) => {
    const { type, testFile: file, title, err } = event, key = file + ' ' + title;
    if (type === 'selected-test') {
      loaded.add(file);
      if (event.skip || event.todo) report(event, 'skip');
      else selected.set(key, event);
    } else if (type === 'test-passed' || type === 'test-failed') {
      selected.delete(key);
      report(event, type === 'test-passed' ? 'pass' : 'fail');
    } else if (/-(failed|error|exception|rejection)$|^(timeout|process-exit|missing-ava-import)$/.test(type)) {
      if (file && !loaded.has(file)) emit('load-error', { file });
      else emitError(file, (err && (err.message || (err.originalError || {}).message)) || type);
    } else if (type === 'end') {
      for (const test of selected.values()) report(test, 'unreached');
      if (stats.byFile.size < stats.files) emit('gap', { what: 'the test files after AVA stopped early' });
      emit('end');
    }
  });
}
`;

/**
 * pnpm and Turborepo stop at the first package that fails. They are often not called through PATH,
 * so no shim would reach them.
 */
const WORKSPACES = String.raw`
function continueInOtherPackages(tool) {
  const { argv } = process, end = argv.includes('--') ? argv.indexOf('--') : argv.length, words = argv.slice(2, end);
  const task = words.findIndex((word) => /^(\w+:)?test(:|$)/.test(word));
  if (task < 0) return;
  if (tool === 'turbo' && !words.some((word) => word.startsWith('--continue'))) argv.splice(end, 0, '--continue');
  // Outside a recursive run, this option makes pnpm exit with 0 after a failure. Words after the task belong to its script.
  const isRecursive = words.slice(0, task).some((word) => /^(-r|--recursive|-F|--filter(=.*)?)$/.test(word));
  if (tool === 'pnpm' && isRecursive) argv.splice(2, 0, '--no-bail');
}
`;

export const RUNNER_HOOKS: string = String.raw`${NODE_TEST}${JEST}${VITEST}${MOCHA}${AVA}${WORKSPACES}
const STATES = { passed: 'pass', failed: 'fail' };
const importFile = (...parts) => import(require('url').pathToFileURL(path.join(...parts)).href);

guarded(() => {
  if (env.${INSIDE_RUNNER} || env.NODE_TEST_CONTEXT || !require('worker_threads').isMainThread) return;
  if (env.PATH && !env.PATH.includes(SETTINGS.bin)) env.PATH = SETTINGS.bin + ':' + env.PATH;
  const entry = existsSync(process.argv[1] || '') ? realpathSync(process.argv[1]) : '';
  const [, root, program] = /^(.*\/node_modules\/([^/]+))\//.exec(entry) || [];
  if (SETTINGS.runsAll) continueInOtherPackages(path.parse(entry).name);
  // Only text tells the results of these runners, and their tests may start another.
  if (/^(tape?|jasmine|uvu|qunit)$/.test(program)) return leaveEnvironment();
  if (program === 'mocha') return hookMocha(root);
  // An invalid configuration ends a runner before its first event.
  if (/^(jest|vitest|ava)$/.test(program)) process.on('exit', guarded((code) => code && start(program) && reportExit(program, code)));
  const hook = { vitest: hookVitest, ava: hookAva }[program];
  if (hook) return setImmediate(() => hook(root).catch(() => {}));
  if (program) editJestConfig(addJestReporter);
  hookNodeTest();
})();
`;
