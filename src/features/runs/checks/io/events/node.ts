/**
 * The hook for JavaScript runners: a script that every Node process of a check preloads, until one
 * of them is a runner.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { RUNNER_HOOKS } from './node-runners.ts';
import { INSIDE_RUNNER, type InstallHook } from './protocol.ts';
import { shimPrograms } from './shims.ts';

export const installNodeHook: InstallHook = async (directory, events, runsAll) => {
  // Coverage tools skip `node_modules`. Elsewhere, the hook would count against the project's
  // thresholds.
  await mkdir(join(directory, 'node_modules'));
  const preload = join(directory, 'node_modules/events.cjs');
  const option = `--require ${JSON.stringify(preload)}`;
  const settings = { events, runsAll, option, bin: join(directory, 'bin') };
  await writeFile(
    preload,
    `const SETTINGS = ${JSON.stringify(settings)};${REPORTING}${RUNNER_HOOKS}`,
  );
  const word = singleQuoted(option);
  const add = `export NODE_OPTIONS=${word}"\${NODE_OPTIONS:+ $NODE_OPTIONS}"`;
  // A script may set its own NODE_OPTIONS. Node's permission model would refuse to read the hook.
  const script = `case $NODE_OPTIONS in *${word}*) ;; *) ${add} ;; esac
case "$NODE_OPTIONS $* " in *' --permission '* | *' --experimental-permission '*)
  NODE_OPTIONS=\${NODE_OPTIONS%%${word}*}\${NODE_OPTIONS#*${word}} ;;
esac`;
  return `${await shimPrograms(directory, ['node', 'which'], script)}${add}; `;
};

/**
 * Plain JavaScript for any Node that a project may use. It holds on to the functions that tests may
 * replace.
 */
const REPORTING: string = String.raw`
const { existsSync, openSync, readdirSync, realpathSync, writeSync } = require('fs'), path = require('path'), Module = require('module');
const { stringify } = JSON, { env } = process;
let log = null, directory = '', hasFailure = false;

function emit(type, fields) {
  hasFailure = hasFailure || /error/.test(type) || (type === 'test' && fields.state === 'fail');
  try {
    writeSync(log, stringify({ type, ...fields }) + '\n');
  } catch (_) {}
}
const emitTest = (file, titles, state, details) =>
  emit('test', { file: file || '', name: titles.map((title) => title.trim()).filter(Boolean).join(' > '), state, ...details });
const emitError = (file, error) => emit('error', { file: file || '', message: String((error && error.message) || error) });

// A mistake in a hook must not reach the runner.
const guarded = (hook) => (...args) => {
  try {
    return hook(...args);
  } catch (_) {
    emit('unsupported');
  }
};

function before(object, method, hook) {
  const original = object[method], listener = guarded(hook);
  if (typeof original !== 'function') throw new Error('no method ' + method);
  object[method] = function (...args) {
    listener(this, ...args);
    return original.apply(this, args);
  };
}

// Workers, and programs that tests start, run without the hook.
function leaveEnvironment() {
  env.${INSIDE_RUNNER} = '1';
  env.PATH = (env.PATH || '').replace(SETTINGS.bin + ':', '');
  env.NODE_OPTIONS = (env.NODE_OPTIONS || '').replace(SETTINGS.option, '').trim();
  if (!env.NODE_OPTIONS) delete env.NODE_OPTIONS;
}

// Returns false if this process has started before.
function start(runner) {
  if (log !== null) return false;
  directory = process.cwd();
  log = openSync(path.join(SETTINGS.events, Date.now() + '-' + process.pid), 'a');
  emit('start', { runner, directory, package: env.npm_package_name });
  leaveEnvironment();
  process.on('exit', (code) => reportExit(runner, code));
  return true;
}

function reportExit(runner, code) {
  if (code && !hasFailure) emitError('', runner + ' failed without a failing test');
}
`;
