/** `skein memory learn`: stores one memory. */
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../core/contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import { symbol } from '../../shared/terminal.ts';
import { done, refused, scopeOf } from './outcomes.ts';

const FACT_CHARS_MAX = 200;

export async function learn(opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const request = learnRequest(words, flags);
  if (!request.ok) return request;
  const { text } = request.value;
  const scope = await scopeOf(opened, flags);
  if (typeof scope === 'object' && scope !== null) return scope;
  const answer = await opened.say(memory.LearnIntent, { ...request.value, ...(scope === null ? {} : { scope }) });
  if (!answer.ok) return refused(answer);
  const { id = '', scope: where = '' } = answer;
  return done(
    say({ schema: 'skein.memory-learned.v1', id, scope: where, text }, (style) => [
      `${symbol(style, 'landed')} remembered in ${where}  ${style.paint('dim', id)}`,
    ]),
  );
}

/** What the arguments ask to learn, without its scope. */
export function learnRequest(words: readonly string[], flags: Parsed): Outcome<memory.LearnRequest> {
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
  const given = flags.text('fact');
  const fact = given === null ? undefined : factOf(given);
  if (fact === null) return usage('--fact must have the form SUBJECT = VALUE', "--fact 'default branch = main'");
  if (fact?.some((part) => part.length > FACT_CHARS_MAX) === true)
    return usage(
      `the subject and the value of --fact have at most ${FACT_CHARS_MAX} characters each`,
      'put the details in the text',
    );
  const value = {
    text,
    tags: [...flags.all('tag')],
    ...(percent === null ? {} : { confidence: Math.round(percent * 10) }),
    ...(fact === undefined ? {} : { subject: fact[0], relation: 'is', object: fact[1] }),
  };
  return { ok: true, value };
}

/** Splits at the first `=` with spaces around it, or else at the first `=`, so that both sides can contain one. */
function factOf(text: string): readonly [subject: string, value: string] | null {
  const spaced = text.search(/\s=\s/);
  const at = spaced === -1 ? text.indexOf('=') : spaced + 1;
  const [subject, value] = [text.slice(0, Math.max(0, at)).trim(), text.slice(at + 1).trim()];
  return subject === '' || value === '' ? null : [subject, value];
}
