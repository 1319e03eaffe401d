/**
 * `skein memory` as an agent calls it from its private clone during a run. Requests go over the
 * attempt's socket: `recall` searches the run's memory, and `learn` only proposes a memory.
 */
import { callMemoryTool } from '../../../features/runs/agents/context/attempt-memory.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import type { PrintResult } from './output.ts';

export async function runInAttempt(
  socket: string,
  flags: Parsed,
  print: PrintResult,
): Promise<ExitCode> {
  const [action, ...words] = flags.words;
  if ((action !== 'recall' && action !== 'learn') || flags.given.some((name) => name !== 'json')) {
    const what = 'in the clone of a task, skein memory has only recall and learn, without flags';
    throw new ProblemError({
      kind: 'usage',
      what,
      next: "skein memory recall WORDS, or skein memory learn 'TEXT'",
    });
  }
  const given = words.join(' ');
  const { ok, text, found } = await (action === 'recall'
    ? callMemoryTool(socket, 'recall', { question: given })
    : callMemoryTool(socket, 'propose', { text: given }));
  if (!ok) throw new ProblemError({ kind: 'refused', what: text, next: '' });
  return print({ schema: 'skein.task-memory.v1', text, found }, () =>
    text.split('\n').map((line) => clean(line)),
  );
}
