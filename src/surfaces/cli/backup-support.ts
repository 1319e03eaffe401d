/**
 * What `skein backup` and `skein restore` share: the passphrase, and progress on stderr. A terminal
 * gets one line that is redrawn, and a pipe a line of JSON every five seconds.
 */
import type { Surface } from '../shared/surface.ts';
import { streamStyle } from '../shared/surface.ts';
import { clean, clip } from '../shared/terminal.ts';

const TERMINAL_INTERVAL_MS = 100;
const JSON_INTERVAL_MS = 5000;

export interface Steps {
  readonly onStep: (what: string, done: number, of: number) => void;
  /** Erases the progress line. */
  readonly end: () => void;
}

export function stepProgress(surface: Surface, verb: string): Steps {
  const { stderr } = surface;
  const style = streamStyle(surface, stderr);
  let last = surface.now(); // so that quick work prints nothing
  let isShown = false;
  return {
    onStep(what, done, of) {
      const now = surface.now();
      if (now - last < (stderr.isTTY ? TERMINAL_INTERVAL_MS : JSON_INTERVAL_MS)) return;
      last = now;
      isShown = true;
      const line = stderr.isTTY
        ? `\r\u001b[K${style.paint('dim', clip(style, `${verb}  ${done} of ${of}  ${clean(what)}`, style.width - 1))}`
        : `${JSON.stringify({ schema: 'skein.step.v1', verb, what, done, of })}\n`;
      stderr.write(line);
    },
    end: () => void (stderr.isTTY && isShown && stderr.write('\r\u001b[K')),
  };
}

/**
 * The passphrase for the private keys in a backup. Returns null if the keys are not wanted, and
 * undefined if they are but `SKEIN_BACKUP_KEY` is not set.
 */
export function backupPassphrase(surface: Surface, wanted: boolean): string | null | undefined {
  const text = surface.env.SKEIN_BACKUP_KEY ?? '';
  return !wanted ? null : text === '' ? undefined : text;
}
