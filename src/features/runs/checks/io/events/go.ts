/**
 * The hook for Go: a shim runs `go test` with `-json`, and prints the text that the command would
 * have printed without it.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { INSIDE_RUNNER, type InstallHook } from './protocol.ts';
import { shimPrograms } from './shims.ts';

export const installGoHook: InstallHook = async (directory, events, runsAll) => {
  const program = join(directory, 'go-test.cjs');
  await writeFile(
    program,
    `const EVENTS = ${JSON.stringify(events)}, RUNS_ALL = ${runsAll};${ARGUMENTS}${RESULTS}${TEXT}${MAIN}`,
  );
  const node = singleQuoted(process.execPath);
  // The check's NODE_OPTIONS are meant for its own programs. gotestsum's reruns would look like
  // further tests.
  const script = `case "\${0##*/} $* " in
gotestsum*' --rerun-fails'*) ;;
gotestsum*) PATH=$skein_bin:$PATH exec "$(command -v gotestsum)" "$@" ;;
'go test '* | 'go -C'*' test '*)
  [ -z "$${INSIDE_RUNNER}" ] && [ -x ${node} ] && set -- "$NODE_OPTIONS" "$@" && NODE_OPTIONS= exec ${node} ${singleQuoted(program)} "$@"
esac`;
  return shimPrograms(directory, ['go', 'gotestsum'], script);
};

const ARGUMENTS = String.raw`
const [nodeOptions, ...args] = process.argv.slice(2);
const WITHOUT_VALUE = /^(?:[acnvx]|[am]san|artifacts|benchmem|buildvcs|cover|failfast|fullpath|json|linkshared|modcacherw|race|short|trimpath|work)$/;
// -C must be the first flag, before or after "test".
const afterDirectory = (at) => at + (args[at] === '-C' ? 2 : args[at]?.startsWith('-C=') ? 1 : 0);
const firstFlag = afterDirectory(afterDirectory(0) + 1);
const words = [...(process.env.GOFLAGS?.match(/(?<!\S)-\S+/g) ?? []), ...args.slice(firstFlag)];
const flags = {};
let hasPackages = false;
while (words.length > 0 && !flags.args) {
  const [, name, value] = /^--?(?:test\.)?([^=]+)(?:=(.*))?/.exec(words.shift()) ?? [];
  if (name === undefined) hasPackages = true;
  else flags[name] = !/^(?:false|0)$/.test(value);
  if (name && value === undefined && !WITHOUT_VALUE.test(name) && !words[0]?.startsWith('-')) words.shift();
}
const isTestRun = args[afterDirectory(0)] === 'test' && !['bench', 'fuzz', 'list', 'c', 'n'].some((name) => flags[name]);
if (isTestRun && RUNS_ALL && flags.failfast) {
  for (const [at, word] of args.entries()) if (/^--?(?:test\.)?failfast(?:=|$)/.test(word)) args[at] = '-failfast=false';
  // This overrides GOFLAGS.
  args.splice(firstFlag, 0, '-failfast=false');
}
const addsJson = isTestRun && !('json' in flags);
// With -v as well, Go would take what a test prints for results.
const isVerboseFlag = (word, at) => /^--?(?:test\.)?v(?:=|$)/.test(word) && !args.slice(0, at).includes('-args');
const jsonArgs = args.filter((word, at) => !isVerboseFlag(word, at)).toSpliced(firstFlag, 0, '-json');
`;

const RESULTS = String.raw`
let fits = isTestRun;
function emit(type, fields) {
  try {
    require('fs').appendFileSync(EVENTS + '/go-' + performance.timeOrigin + process.pid, JSON.stringify({ type, ...fields }) + '\n');
  } catch {
    fits = false;
  }
}

function report(run, { Action, Package: file, Test, Output = '' }) {
  const finish = (test, state) => {
    emit('test', { file, name: file + ' ' + test, state, reason: state === 'skip' ? run.lastLog.get(test) : '' });
    run.states.add(state);
  };
  if (/^(?:run|pause|cont)$/.test(Action)) run.open.set(Test, Action);
  // The reason for a skip is the test's last log entry.
  const entry = /^ +\S+\.go:\d+: (.*)/.exec(Output);
  if (entry) run.lastLog.set(Test, entry[1]);
  run.isComplete ||= !Test && /^(?:PASS|FAIL)\n/.test(Output);
  run.hasPanicked ||= / \[recovered.*\]\n/.test(Output);
  if (!Test && run.states.size > 0 && /^(?:panic:|fatal error:|testing: race)/.test(Output)) run.error = Output;
  if (!/^(?:pass|fail|skip)$/.test(Action)) return;
  if (Test) return run.open.delete(Test) && finish(Test, Action);

  // Go reports the failure of a test that panics, but not of one that exits or times out.
  for (const [test, last] of run.open) finish(test, last === 'pause' || run.hasPanicked ? 'unreached' : 'fail');
  run.isDone = true;
  if (Action !== 'fail') return;
  if (run.states.size === 0) return emit('load-error', { file });
  if (run.error || !run.states.has('fail')) emit('error', { file, message: run.error ?? 'the test program failed' });
  if (!run.isComplete) emit('gap', { what: 'the tests after the crash in ' + file });
}
`;

/**
 * Without `-json`, Go nests the results of subtests. Without `-v`, it shows only failures, each
 * followed by its log.
 */
const TEXT = String.raw`
function render(run, test, text) {
  const hold = (name, more) => run.held.set(name, (run.held.get(name) ?? '') + more);
  const isResult = /^--- (?:PASS|FAIL|SKIP): (\S+) /.exec(text)?.[1] === test;
  const isProgress = /^=== [A-Z]+ +(\S+)/.exec(text)?.[1] === test;
  const continuesLog = run.isInLog && (text.startsWith(' '.repeat(8)) || !run.lastText.endsWith('\n'));
  run.isInLog = test !== '' && (continuesLog || /^ {4}\S+:\d+: /.test(text));
  run.lastText = text;

  if (isResult) {
    const block = flags.v || text.startsWith('--- FAIL') ? text + (run.held.get(test) ?? '') : '';
    const parent = [...test.matchAll(/\//g)].map(({ index }) => test.slice(0, index)).findLast((name) => run.open.has(name));
    run.held.delete(test);
    if (parent) return hold(parent, block.replace(/[^\n]*\n/g, '    $&'));
    run.text += block;
  } else if (flags.v) {
    run.text += run.isInLog && run.lastTest !== test ? '=== NAME  ' + test + '\n' + text : text;
  } else if (run.isInLog) {
    hold(test, text);
  } else if (!isProgress) {
    run.text += text;
  }
  if (isResult || isProgress || run.isInLog) run.lastTest = test;
}

// Packages run concurrently, and are printed in order. One that passes may show only its last line.
function print(isLast) {
  const showsAll = flags.v || !hasPackages;
  for (const [name, run] of packages) {
    if (run.isDone || showsAll || isLast) {
      process.stdout.write((!showsAll && /(?<=\n)ok {2}\t.*\n$/.exec(run.text)?.[0]) || run.text);
      run.text = '';
    }
    if (!run.isDone && !isLast) return;
    packages.delete(name);
  }
}
`;

const MAIN = String.raw`
const packages = new Map();
let hasEvents = false;

function onLine(line) {
  let event;
  try {
    event = JSON.parse(line);
  } catch {}
  if (!event?.Action) return addsJson && process.stdout.write(line + '\n');
  if (!event.Package) return addsJson && process.stderr.write(event.Output ?? '');
  hasEvents = true;
  const run = packages.get(event.Package) ?? { open: new Map(), states: new Set(), held: new Map(), lastLog: new Map(), text: '' };
  packages.set(event.Package, run);
  report(run, event);
  if (addsJson && event.Output) render(run, event.Test ?? '', event.Output);
  print(false);
}

emit('start', { runner: 'go', directory: process.cwd(), package: process.env.npm_package_name });
const env = { ...process.env, NODE_OPTIONS: nodeOptions || undefined, ${INSIDE_RUNNER}: '1' };
const go = require('child_process').spawn('go', addsJson ? jsonArgs : args, { env, stdio: [0] });
go.stderr.pipe(process.stderr);
if (!addsJson) go.stdout.pipe(process.stdout);
require('readline').createInterface({ input: go.stdout }).on('line', onLine);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => go.kill(signal));
process.stdout.on('error', () => process.exit(141));
go.on('close', (code, signal) => {
  print(true);
  if (addsJson && hasPackages && hasEvents && code) process.stdout.write('FAIL\n');
  if (!signal) emit(fits && hasEvents ? 'end' : 'unsupported');
  process.exitCode = code ?? 128 + require('os').constants.signals[signal];
});
`;
