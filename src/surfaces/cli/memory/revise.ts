/** `skein memory revise`: replaces the text of one memory. */
import { reviseIn } from '../../../operations/memory/users.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean, symbol } from '../../shared/terminal.ts';
import { readStatement } from './learn.ts';
import { done, invalidMemoryId, MEMORY_ID } from './outcomes.ts';
import type { PrintResult } from './output.ts';
import type { Target } from './targets.ts';

export async function revise(
  targets: readonly Target[],
  [id, ...words]: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  if (id === undefined) {
    return usage('skein memory revise requires a memory id and its new text', 'skein memory list');
  }
  if (!MEMORY_ID.test(id)) return invalidMemoryId(id);
  const statement = readStatement(words, flags);
  const { hosts, changed, remaining } = await reviseIn(targets, id, statement, flags.text('user'));
  const document = {
    schema: 'skein.memory-revised.v1',
    id,
    text: statement.text.trim(),
    hosts,
    changed,
    remaining,
  };
  return done(
    print(document, (style) => [
      `${symbol(style, 'success')} revised ${changed.join(', ')}`,
      ...remaining.map((line) => clean(line)),
    ]),
  );
}
