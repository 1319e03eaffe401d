/**
 * `skein memory recall`: searches every memory store of the state directory. The stores keep
 * confidence from 0 to 1000, and the command shows it as a percentage.
 */
import { recallFrom } from '../../../operations/memory/recall.ts';
import type { Outcome } from '../../../platform/index.ts';
import { recalledDocument } from '../../shared/documents.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';
import type { Target } from './targets.ts';
import { beside, clean, symbol, wrap } from '../../shared/terminal.ts';
import { DAY_MS, done, authorName } from './outcomes.ts';

/** The minimum and maximum of each numeric flag. */
const RANGES = [
  ['limit', 1, 100],
  ['hops', 0, 3],
  ['days', 0, 36_500],
  ['confidence', 0, 100],
] as const;

export async function recall(
  targets: readonly Target[],
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const numbers = new Map<string, number>();
  for (const [name, min, max] of RANGES) {
    const text = flags.text(name);
    if (text === null) continue;
    const value = Number(text);
    if (!(Number.isInteger(value) && value >= min && value <= max)) {
      return usage(
        `--${name} ${text} is not a whole number from ${min} to ${max}`,
        `skein memory recall WORDS --${name} ${min + 1}`,
      );
    }
    numbers.set(name, value);
  }
  const days = numbers.get('days');
  const confidence = numbers.get('confidence');
  const limit = numbers.get('limit');
  const hops = numbers.get('hops');
  const request = {
    text: words.join(' '),
    ...(limit === undefined ? {} : { limit }),
    ...(hops === undefined ? {} : { hops }),
    archived: flags.on('archived'),
    ...(flags.all('tag').length === 0 ? {} : { tags: [...flags.all('tag')] }),
    ...(days === undefined ? {} : { since: Date.now() - days * DAY_MS }),
    ...(confidence === undefined ? {} : { confidenceMin: confidence * 10 }),
  };
  const recalled = await recallFrom(targets, request, flags.text('scope'), flags.text('user'));
  const { found, gaps } = recalled;
  return done(
    print(recalledDocument(recalled), (style) => [
      ...found.flatMap((each) => {
        const mark = each.contested
          ? style.paint('conflict', symbol(style, 'conflict'))
          : style.paint('dim', symbol(style, 'waiting'));
        const origin = `${each.why} ${symbol(style, 'between')} ${authorName(each.author)}`;
        return [
          ...beside(style, `${mark} `, 2, clean(each.text), 4),
          ...wrap(style, clean(origin), 2).map((line) => style.paint('dim', line)),
          style.paint(
            'dim',
            `  ${each.id} ${each.user === undefined ? `in ${each.scope}` : `of the user ${clean(each.user)}`}${each.host === undefined ? '' : ` of ${clean(each.host)}`}, ${Math.round(each.confidence / 10)} % confidence`,
          ),
        ];
      }),
      ...gaps.map((gap) => style.paint('dim', clean(gap))),
    ]),
  );
}
