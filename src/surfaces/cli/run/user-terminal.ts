/** This process's terminal, as a session uses it. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SessionTerminal } from '../../../features/runs/index.ts';
import { clean } from '../../shared/terminal.ts';

/**
 * Ends the modes in which a terminal sends input unasked (mouse, focus, colour scheme, size, keys),
 * and restores the cursor.
 */
const RESET =
  '\u001B[?1000;1002;1003;1004;1006;2004;2026;2031;2048;1l\u001B[<99u\u001B[>4m\u001B[m\u001B[?25h';
const ENTER_FULL_SCREEN = '\u001B[?1049h';
const LEAVE_FULL_SCREEN = '\u001B[?1049l';
const STATUS_QUERY = '\u001B[5n';
const STATUS_ANSWER = '\u001B[0n';
const ANSWER_MS_MAX = 2000;
const QUIET_MS = 200;

/** `onClosed` is called if the terminal goes away. */
export function userTerminal(onClosed: () => void): SessionTerminal {
  const { stdin, stdout, stderr } = process;
  let isFullScreen = false;
  stdin.on('error', onClosed).on('end', onClosed);

  return {
    size: () => ({ rows: stdout.rows || 24, columns: stdout.columns || 80 }),
    note: (text) =>
      void stderr.write(
        `${text
          .split('\n')
          .map((line) => `skein: ${clean(line)}`)
          .join('\r\n')}\r\n`,
      ),
    write(text) {
      const entered = text.lastIndexOf(ENTER_FULL_SCREEN);
      const left = text.lastIndexOf(LEAVE_FULL_SCREEN);
      if (entered !== left) isFullScreen = entered > left;
      stdout.write(text);
    },
    attach(onKeys, onResize) {
      stdin.setRawMode(true).on('data', onKeys).resume();
      stdout.on('resize', onResize);
      return async () => {
        stdin.off('data', onKeys);
        stdout.off('resize', onResize);
        if (!stdin.readable) return;
        stdout.write((isFullScreen ? LEAVE_FULL_SCREEN : '') + RESET + STATUS_QUERY);
        await discardAnswers();
        stdin.setRawMode(false).pause();
      };
    },
  };
}

/**
 * The terminal's answers to the program's last queries would be typed into the user's shell. It
 * answers in order, so they precede that to Skein's own query. The program may have sent the same
 * query, so the input must also have paused.
 */
async function discardAnswers(): Promise<void> {
  const deadline = performance.now() + ANSWER_MS_MAX;
  let received = '';
  let isQuiet = false;
  const discard = (chunk: Buffer): void => {
    received = (received + chunk.toString('latin1')).slice(-STATUS_ANSWER.length);
    isQuiet = false;
  };
  process.stdin.on('data', discard).resume();
  for (let isDone = false; !isDone;) {
    isQuiet = true;
    await sleep(QUIET_MS);
    isDone = isQuiet && (received === STATUS_ANSWER || performance.now() > deadline);
  }
  process.stdin.off('data', discard);
}
