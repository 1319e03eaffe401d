/**
 * Runs a shell line in a real pseudo-terminal, and plays the terminal's emulator and the person at
 * its keyboard.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import { atFileEnd } from '../../leavings.ts';
import { BIN } from '../../support/cli.ts';

export const hasScript =
  process.platform === 'linux' && spawnSync('script', ['--version']).status === 0;
export const SKEIN = `'${process.execPath}' '${BIN}'`;

const SEE_MS_MAX = 120_000;
const ANSWERS = { '\u001B[5n': '\u001B[0n', '\u001B[6n': '\u001B[1;1R' };

export function inTerminal(line: string, cwd: string, env: object, prefix: string[] = []) {
  const [program, ...args] = [
    ...prefix,
    'script',
    '-qefc',
    `stty rows 30 cols 200; tty; ${line}`,
    '/dev/null',
  ];
  const child = spawn(program, args, {
    cwd,
    env: { ...env, SHELL: '/bin/sh', TERM: 'xterm', NO_COLOR: '1' },
  });
  atFileEnd(() => void child.kill('SIGKILL'));
  let raw = '';
  child.stdin.on('error', () => {});
  child.stdout.setEncoding('utf8').on('data', (chunk) => {
    raw += chunk;
    for (const [query, answer] of Object.entries(ANSWERS)) {
      child.stdin.write(answer.repeat(chunk.split(query).length - 1));
    }
  });
  const screen = () => stripVTControlCharacters(raw).replaceAll('\r', '');
  const ended = once(child, 'close').then(([code]) => ({ code, screen: screen(), raw }));

  async function see(pattern: RegExp) {
    const signal = AbortSignal.timeout(SEE_MS_MAX);
    while (!pattern.test(screen())) {
      const printed = once(child.stdout, 'data', { signal }).then(
        () => false,
        () => true,
      );
      const isOver = await Promise.race([printed, ended.then(() => true)]);
      if (isOver && !pattern.test(screen())) {
        throw new Error(`${pattern} did not appear in:\n${screen()}`);
      }
    }
    return pattern.exec(screen());
  }

  let commands = 0;
  return {
    ended,
    screen,
    see,
    type: (keys: string) => void child.stdin.write(keys),
    /** Types a command at the session's prompt, and returns its output. */
    async ask(command: string) {
      await see(/[$#] $/);
      commands += 1;
      child.stdin.write(`printf '<%s>%s</>\\n' ${commands} "$(${command} 2>&1)"\r`);
      return (await see(new RegExp(`<${commands}>([^]*?)</>`)))[1];
    },
    resize: (rows: number, columns: number) =>
      execFileSync('stty', [
        '-F',
        screen().split('\n')[0],
        'rows',
        String(rows),
        'cols',
        String(columns),
      ]),
    close: () => void child.kill('SIGKILL'),
  };
}
