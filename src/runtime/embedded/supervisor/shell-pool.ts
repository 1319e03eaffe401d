/**
 * A pool of reusable shells that start Skein's own git commands. Forking the supervisor costs more
 * CPU than most of those commands, while forking a shell costs almost nothing. Each shell leads a
 * process group and runs one command at a time, so the supervisor records and kills it like any
 * other program. An idle shell exits when its stdin closes, so it never outlives the supervisor.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readSync, rmSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import { closeWriters, openPipe } from './pipes.ts';
import { markCommand } from './process-table.ts';

export interface ShellCommand {
  /** `argv[0]` is an absolute path. */
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly stdin: string | undefined;
  readonly execution: string;
}

/** A command that has a process group but does not run until `release` is called. */
export interface HeldProcess {
  readonly pid: number;
  /** Standard output and standard error. */
  readonly output: readonly Readable[];
  readonly ended: Promise<readonly [exitCode: number | null, signalName: string | null]>;
  release(): void;
  /**
   * Returns the shell to the pool. Call it only after `ended`, and after the output has been read
   * to its end.
   */
  reuse(): void;
}

interface Shell {
  readonly process: ChildProcessByStdio<Writable, Readable, null>;
  /** The paths of the named pipes for its commands' stdout and stderr. */
  readonly pipes: readonly string[];
  /** Called with the exit status of the current command, or of the shell itself if it exits. */
  report: (exitCode: number | null, signalName: string | null) => void;
}

const IDLE_MAX = 8;
const STDIN_LENGTH_MAX = 32 * 1024; // stdin is passed as part of the shell command
const SIGNAL_NAMES = new Map(
  Object.entries(constants.signals).map(([name, number]) => [128 + number, name]),
);
const idle: Shell[] = [];
const isElfByPath = new Map<string, boolean>();

/**
 * Prepares a command in a pooled shell. Returns null if it must be spawned directly. Named pipes
 * are created in `directory`.
 */
export async function holdInShell(
  command: ShellCommand,
  directory: string,
): Promise<HeldProcess | null> {
  const shell = canRunInPool(command) ? (idle.pop() ?? (await startShell(directory))) : null;
  if (shell === null) return null;
  const pipes = shell.pipes.map(openPipe);
  const ended = new Promise<readonly [number | null, string | null]>((resolve) => {
    shell.report = (exitCode, signalName) => {
      shell.report = () => undefined;
      closeWriters(pipes);
      // A shell reports a signal as 128 plus its number. Git itself exits with 128 and 129, so only
      // higher codes count as signals.
      const signal = exitCode !== null && exitCode > 129 ? SIGNAL_NAMES.get(exitCode) : undefined;
      resolve(signal === undefined ? [exitCode, signalName] : [null, signal]);
    };
  });
  return {
    pid: shell.process.pid!,
    output: pipes.map(({ reader }) => reader),
    ended,
    release: () => void shell.process.stdin.write(buildShellLine(command, shell.pipes)),
    reuse() {
      if (
        idle.length < IDLE_MAX &&
        shell.process.exitCode === null &&
        shell.process.signalCode === null
      ) {
        idle.push(shell);
      } else {
        shell.process.stdin.end();
      }
    },
  };
}

/**
 * Kills the idle shells and waits for them, so that the CPU time of their commands is attributed to
 * the supervisor.
 */
export async function closeShells(): Promise<void> {
  await Promise.all(
    idle
      .splice(0)
      .map(({ process: shell }) =>
        shell.kill('SIGKILL') ? once(shell, 'exit') : Promise.resolve(),
      ),
  );
}

function canRunInPool({ argv, cwd, env, stdin = '' }: ShellCommand): boolean {
  return (
    process.platform === 'linux' &&
    stdin.length <= STDIN_LENGTH_MAX &&
    cwd.startsWith('/') &&
    Object.keys(env).every((name) => /^[A-Za-z_]\w*$/.test(name)) &&
    ![...argv, cwd, ...Object.values(env)].some((text) => text.includes('\0')) &&
    isElfBinary(argv[0]!)
  );
}

/**
 * Only ELF binaries are pooled. A wrapper script may leave processes running, so it needs its own
 * group to kill.
 */
function isElfBinary(path: string): boolean {
  if (!isElfByPath.has(path)) {
    const magic = Buffer.alloc(4);
    try {
      const fd = openSync(path, 'r');
      readSync(fd, magic);
      closeSync(fd);
    } catch {
      // The file is executable but not readable.
    }
    isElfByPath.set(path, magic.toString('latin1') === '\u007FELF');
  }
  return isElfByPath.get(path)!;
}

/**
 * Builds the line that makes a shell run one command and print its exit status.
 * - The braces keep a truncated line from running.
 * - `markCommand` tags the processes with the id of this execution (one run of a program), so that
 *   the supervisor can find them.
 * - `kill -TERM 0` ends any processes left by a git filter or hook. The shell survives because it
 *   traps that signal.
 */
function buildShellLine(
  { argv, cwd, env, stdin, execution }: ShellCommand,
  [out, err]: readonly string[],
): string {
  const variables = Object.entries(env).map(([name, value]) => singleQuoted(`${name}=${value}`));
  const run = `(${markCommand(execution)}cd -P ${singleQuoted(cwd)} || exit 126; unset OLDPWD; export ${variables.join(' ')}; exec ${argv.map(singleQuoted).join(' ')})`;
  const parts = (stdin ?? '').split('\0').map(singleQuoted);
  const last = parts.pop()!;
  const stdinCommand = `{ ${parts.length > 0 ? `printf '%s\\0' ${parts.join(' ')}; ` : ''}printf %s ${last}; }`;
  const commandWithInput = stdin === undefined ? `${run} </dev/null` : `${stdinCommand} | ${run}`;
  return `{ ${commandWithInput} >${singleQuoted(out!)} 2>${singleQuoted(err!)}; status=$?; kill -TERM 0; echo $status; }\n`;
}

/**
 * Starts a shell and has it create its pipes in a new directory below `parent`. Resolves with null
 * if that fails.
 */
function startShell(parent: string): Promise<Shell | null> {
  return new Promise<Shell | null>((resolve) => {
    const directory = mkdtempSync(join(parent, 's-'));
    const pipes = [join(directory, 'out'), join(directory, 'err')];
    const child = spawn('/bin/sh', ['-s'], {
      cwd: '/',
      env: {},
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
    });
    const shell: Shell = {
      process: child,
      pipes,
      report: (exitCode) => {
        if (exitCode !== 0) child.stdin.end();
        resolve(exitCode === 0 ? shell : null);
      },
    };
    const onExit = (exitCode: number | null, signalName: string | null): void => {
      if (idle.includes(shell)) idle.splice(idle.indexOf(shell), 1);
      shell.report(signalName === null ? exitCode || 126 : null, signalName);
      rmSync(directory, { recursive: true, force: true });
    };
    child.once('error', () => onExit(null, null)).once('exit', onExit);
    child.stdin.on('error', () => undefined); // the exit status reports any failure
    child.stdout.on('data', (line: Buffer) => shell.report(Number(line.toString()), null));
    // The trap lets the shell survive SIGTERM, so git has the usual grace period to remove its lock
    // files.
    child.stdin.write(
      `trap : INT TERM; PATH=${singleQuoted(process.env.PATH ?? '/usr/bin:/bin')} mkfifo -m 600 ${pipes.map(singleQuoted).join(' ')}; echo $?\n`,
    );
  }).catch(() => null); // for example, a full disk
}
