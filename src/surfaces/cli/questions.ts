/** Questions that a command asks of its own accord. No script may ever wait for one. */
import type { Surface } from '../shared/surface.ts';

const CLOSED = '\u0004';

/** Whether a person is watching: the output goes to a terminal, outside CI. */
export function isAttended({ stdout, stderr, env }: Surface): boolean {
  return stdout.isTTY && stderr.isTTY && /^(?:|0|false)$/i.test(env['CI'] ?? '');
}

/**
 * The default answer is no. Returns null after Ctrl-C or Ctrl-D, or if there is no terminal to read
 * from.
 */
export async function askYesOrNo(surface: Surface, question: string): Promise<boolean | null> {
  for (let prompt = `${question} [y/N] `; ; prompt = 'Answer y or n: ') {
    const answer = await surface.ask(prompt, CLOSED);
    if (answer === null || answer === CLOSED) return null;
    if (/^(?:|y|yes|n|no)$/i.test(answer.trim())) return /y/i.test(answer);
  }
}
