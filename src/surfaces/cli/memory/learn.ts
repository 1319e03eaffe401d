/** `skein memory learn`: stores one memory. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import { symbol } from '../../shared/terminal.ts';
import { done, refused, scopeOf } from './outcomes.ts';

export async function learn(opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const text = words.join(' ').trim();
  if (text === '') return usage('skein memory learn requires text', "skein memory learn 'the build needs node 24'");
  if (text.length > memory.TEXT_CHARS_MAX) {
    const what = `the text has ${text.length} characters; the limit is ${memory.TEXT_CHARS_MAX}`;
    return usage(what, 'store it in a file, and learn a summary with the path');
  }
  const confidence = flags.text('confidence');
  const percent = confidence === null ? null : Number(confidence);
  if (percent !== null && !(percent >= 0 && percent <= 100))
    return usage(`--confidence ${confidence} is not a percentage from 0 to 100`, '--confidence 80');
  const fact = flags.text('fact')?.split(/\s*=\s*/);
  if (fact !== undefined && fact.length !== 2)
    return usage('--fact must have the form SUBJECT = VALUE, with one "="', "--fact 'default branch = main'");
  const scope = await scopeOf(opened, flags);
  if (typeof scope === 'object' && scope !== null) return scope;
  const answer = await opened.say(memory.LearnIntent, {
    text,
    tags: [...flags.all('tag')],
    ...(scope === null ? {} : { scope }),
    ...(percent === null ? {} : { confidence: Math.round(percent * 10) }),
    ...(fact === undefined ? {} : { subject: fact[0]!, relation: 'is', object: fact[1]! }),
  });
  if (!answer.ok) return refused(answer);
  const { id = '', scope: where = '' } = answer;
  return done(
    say({ schema: 'skein.memory-learned.v1', id, scope: where, text }, (style) => [
      `${symbol(style, 'landed')} remembered in ${where}  ${style.paint('dim', id)}`,
    ]),
  );
}
