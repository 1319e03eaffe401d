/**
 * Asks a person once whether runs should write a reproduction, and remembers the answer in the
 * state directory. It applies only at a terminal and outside CI, so that no script begins to spend
 * more.
 */
import {
  readReproduceAnswer,
  saveReproduceAnswer,
} from '../../../features/runs/config/reproduce-answer.ts';
import type { Prepared, RunRequest } from '../../../features/runs/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Surface } from '../../shared/surface.ts';
import { money } from '../../shared/terminal.ts';
import { isAttended } from '../questions.ts';

const MODEL_BACKED: ReadonlySet<string> = new Set(['preset', 'model', 'acp']);
const CLOSED = '\u0004';

/**
 * Whether the run, which was prepared without a reproduction, should get one. Without `mayAsk`,
 * only an earlier answer counts.
 */
export async function wantsReproduction(
  request: RunRequest,
  { spec }: Prepared,
  surface: Surface,
  mayAsk: boolean,
): Promise<boolean> {
  const agents = spec.agents.filter(({ only }) => only === null);
  const isOpen = request.reproduce === undefined && spec.evidence?.reproduce === undefined;
  if (!isAttended(surface) || !isOpen || !spec.tasks.some(({ given }) => given)) return false;
  if (agents.length === 0 || !agents.every(({ kind }) => MODEL_BACKED.has(kind))) return false;

  const stored = readReproduceAnswer(spec.repository);
  if (stored !== null || !mayAsk) return stored === true;
  const prices = agents.map(({ attemptPrice }) => attemptPrice);
  const answer = await ask(
    surface,
    prices.includes(null) ? null : Math.max(...(prices as number[])),
  );
  if (answer === null) return false;
  saveReproduceAnswer(spec.repository, answer);
  return answer;
}

/**
 * Returns null if there is no terminal to read from. `price` is that of one attempt in millionths
 * of a USD, if it is declared.
 */
async function ask(surface: Surface, price: number | null): Promise<boolean | null> {
  let question = [
    'Skein can have a second agent write tests from each task, without seeing the change. A change that passes them is confirmed.',
    `That takes one more attempt for each task (${price === null ? 'about twice the cost' : money(price)}), and three at most.`,
    'Your answer is kept for this repository; --reproduce and --no-reproduce override it.',
    'Write such reproductions? [Y/n] ',
  ].join('\n');
  for (;;) {
    const answer = await surface.ask(question, CLOSED);
    if (answer === null) return null;
    if (answer === CLOSED) {
      throw new ProblemError({
        kind: 'policy',
        what: 'nothing was started',
        next: 'repeat the command with --reproduce or --no-reproduce',
      });
    }
    if (/^(?:|y|yes|n|no)$/i.test(answer.trim())) return !/n/i.test(answer);
    question = 'Answer y or n: ';
  }
}
