/** `skein memory learn`: stores one memory. */
import { learnIn, type Statement } from '../../../operations/memory/learn.ts';
import { learnedDocument } from '../../shared/documents.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean, symbol } from '../../shared/terminal.ts';
import type { PrintResult } from './output.ts';
import type { Target } from './targets.ts';

export async function learn(
  target: Target,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<ExitCode> {
  const user = flags.text('user');
  const learned = await learnIn(target, readStatement(words, flags), flags.text('scope'), user);
  return print(learnedDocument(learned), (style) => [
    `${symbol(style, 'success')} remembered ${user === null ? `in ${learned.scope}` : `for ${clean(user)}`}  ${style.paint('dim', learned.id)}`,
  ]);
}

export function readStatement(words: readonly string[], flags: Parsed): Statement {
  const confidence = flags.number('confidence') ?? undefined;
  return {
    text: words.join(' '),
    fact: flags.text('fact') ?? undefined,
    confidence,
    tags: flags.all('tag'),
  };
}
