/**
 * Connects a sandboxed program to the user's terminal without giving it that terminal, into whose
 * input it could otherwise push keystrokes. `script` creates a pseudo-terminal inside the sandbox,
 * and a small bridge beside it passes on keys, sizes and output.
 *
 * The bridge dials out to a Unix socket, because the sandbox can write to that socket's directory.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { removeAll } from '../../../runtime/embedded/paths.ts';
import { createShortTemp } from '../../../runtime/embedded/short-temp.ts';
import { findTool } from '../../../runtime/embedded/supervisor/sandbox.ts';
import type { Launch } from '../agents/io/index.ts';
import { outputFilter } from './terminal-output.ts';

export interface TerminalSize {
  readonly rows: number;
  readonly columns: number;
}

/** The user's terminal. */
export interface SessionTerminal {
  size(): TerminalSize;
  /** Prints one of Skein's own lines. */
  readonly note: (text: string) => void;
  write(text: string): void;
  /**
   * Takes over the keyboard. The returned function restores the terminal, and discards the input
   * that is still arriving.
   */
  attach(onKeys: (keys: Buffer) => void, onResize: () => void): () => Promise<void>;
}

export interface TerminalBridge {
  /** Makes the program start on the bridge's terminal. */
  wrap(launch: Launch): Launch;
  close(): Promise<void>;
}

// The bridge's source is passed to `node -e`, so that the sandbox needs no file of this package.
// The `script` of BSD refuses a socket as its input, so it gets a pipe. No shell could resume a
// program that suspends itself on Ctrl-Z, so the bridge does.
const INNER = `
const { spawn, spawnSync } = require('child_process'), fs = require('fs'), [directory, script, command] = process.argv.slice(1);
const isLinux = process.platform === 'linux', socket = require('net').connect(directory + '/terminal.sock');
const argv = isLinux ? [script, '-qefc', command, '/dev/null']
  : ['/bin/bash', '-c', 'exec "$0" -q /dev/null /bin/sh -c "$1" < <(exec cat 2>/dev/null)', script, command];
const child = spawn(argv[0], argv.slice(1), { stdio: ['pipe', 'pipe', 'inherit'], env: { ...process.env, SHELL: '/bin/sh' } });
const withProgram = (act) => { try { act(...fs.readFileSync(directory + '/program', 'utf8').trim().split(' ')); } catch {} };
child.stdin.on('error', () => {});
child.stdout.pipe(socket, { end: false });
child.on('close', (code) => socket.end(() => process.exit(code ?? 1)));
require('readline').createInterface({ input: socket }).on('error', () => process.exit(1)).on('line', (line) => {
  const { keys, rows, columns } = JSON.parse(line);
  if (keys === undefined) return withProgram((_, tty) => spawnSync('stty', [isLinux ? '-F' : '-f', tty, 'rows', rows, 'cols', columns]));
  child.stdin.write(keys, 'latin1');
  if (keys.includes('\\x1a') || keys.includes('[122;5u')) setTimeout(withProgram, 500, (pid) => child.kill('SIGCONT') && process.kill(-pid, 'SIGCONT'));
});`;

/** @throws ProblemError if the machine cannot create a pseudo-terminal. */
export function findScript(): string {
  const script = findTool('script');
  if (script !== null) return script;
  const next =
    'install it: it is in the package bsdutils on Debian and Ubuntu, and util-linux-script on Fedora';
  throw new ProblemError({
    kind: 'missing',
    what: 'a session needs the program `script`, which is not installed',
    next,
  });
}

export async function openTerminalBridge(terminal: SessionTerminal): Promise<TerminalBridge> {
  const script = findScript();
  const directory = await createShortTemp('skein-terminal-');
  let connection: { readonly socket: Socket; readonly detach: () => Promise<void> } | undefined;

  // The bridge connects before the program starts, so only the first connection is its own.
  const server = createServer((socket) => {
    if (connection !== undefined) return void socket.destroy();
    const send = (message: object): void => void socket.write(`${JSON.stringify(message)}\n`);
    const filter = outputFilter();
    socket
      .on('error', () => socket.destroy())
      .on('data', (chunk: Buffer) => terminal.write(filter(chunk)));
    const detach = terminal.attach(
      (keys) => send({ keys: keys.toString('latin1') }),
      () => send(terminal.size()),
    );
    connection = { socket, detach };
  });
  await once(server.listen(join(directory, 'terminal.sock')), 'listening');

  return {
    wrap({ argv, env: { CI: _ci, COLUMNS: _columns, ...env }, sandbox, ...launch }) {
      const { rows, columns } = terminal.size();
      const command = [
        `stty rows ${rows} cols ${columns}`,
        `echo $$ "$(tty)" >${singleQuoted(join(directory, 'program'))}`,
        `SHELL=${singleQuoted(env['SHELL'] ?? '/bin/sh')} exec ${argv.map(singleQuoted).join(' ')}`,
      ].join('; ');
      const { COLORTERM } = process.env;
      return {
        ...launch,
        argv: [process.execPath, '-e', INNER, directory, script, command],
        env: COLORTERM === undefined ? env : { ...env, COLORTERM },
        sandbox: {
          ...sandbox,
          writable: [...sandbox.writable, directory],
          readable: [...(sandbox.readable ?? []), process.execPath],
        },
      };
    },
    async close() {
      server.close();
      // The last output may arrive after the program's exit has been reported.
      if (connection?.socket.closed === false) {
        await once(connection.socket, 'close', { signal: AbortSignal.timeout(1000) }).catch(() =>
          connection?.socket.destroy(),
        );
      }
      await connection?.detach();
      removeAll(directory);
    },
  };
}
