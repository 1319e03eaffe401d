/** `skein memory recall`: searches every memory of the state directory. */
import { type MemoryAccess, type MemoryOptions, searchedScopes } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../core/contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import type { Target } from './targets.ts';
import { beside, clean, symbol, wrap } from '../../shared/terminal.ts';
import { DAY_MS, done, nameOf, scopeOf, tryWith } from './outcomes.ts';

/** Of `recall`: the least and the most that can be asked for. */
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
  say: Say,
): Promise<Outcome<ExitCode>> {
  const numbers = new Map<string, number>();
  for (const [name, least, most] of RANGES) {
    const text = flags.text(name);
    if (text === null) continue;
    const value = Number(text);
    if (!(Number.isInteger(value) && value >= least && value <= most)) {
      return usage(
        `--${name} ${text} is not a whole number from ${least} to ${most}`,
        `skein memory recall WORDS --${name} ${least + 1}`,
      );
    }
    numbers.set(name, value);
  }
  const [days, confidence] = [numbers.get('days'), numbers.get('confidence')];
  const limit = numbers.get('limit') ?? 10;
  const recalled = await recallFrom(targets, flags, {
    text: words.join(' '),
    limit,
    hops: numbers.get('hops') ?? 1,
    archived: flags.on('archived'),
    ...(flags.all('tag').length === 0 ? {} : { tags: [...flags.all('tag')] }),
    ...(days === undefined ? {} : { since: Date.now() - days * DAY_MS }),
    ...(confidence === undefined ? {} : { confidenceMin: confidence * 10 }),
  });
  if (!recalled.ok) return recalled;
  const { found, gaps } = recalled.value;
  const document = {
    schema: 'skein.memory-recalled.v1',
    ...recalled.value,
    found: found.map((each) => ({ ...each, at: iso(each.at) })),
  };
  return done(
    say(document, (style) => [
      ...found.flatMap((each) => {
        const mark = each.contested
          ? style.paint('conflict', symbol(style, 'conflict'))
          : style.paint('dim', symbol(style, 'waiting'));
        const who = `${each.why} ${symbol(style, 'between')} ${nameOf(each.author)}`;
        return [
          ...beside(style, `${mark} `, 2, clean(each.text), 4),
          ...wrap(style, clean(who), 2).map((line) => style.paint('dim', line)),
          style.paint(
            'dim',
            `  ${each.id} in ${each.scope}${each.host === undefined ? '' : ` of ${clean(each.host)}`}, ${Math.round(each.confidence / 10)} % confidence`,
          ),
        ];
      }),
      ...gaps.map((gap) => style.paint('dim', clean(gap))),
    ]),
  );
}

type Recalled = Omit<memory.Recalled, 'found'> & {
  readonly found: readonly (memory.Recalled['found'][number] & { host?: string })[];
};

/** Ranks of different memories cannot be compared, so their results take turns. A memory that cannot be searched becomes a gap. */
async function recallFrom(targets: readonly Target[], flags: Parsed, request: memory.RecallRequest): Promise<Outcome<Recalled>> {
  const search = async (opened: MemoryAccess, { host }: MemoryOptions): Promise<Outcome<Recalled>> => {
    const all = await opened.scopes();
    const scope = await scopeOf(opened, flags, all);
    if (typeof scope === 'object' && scope !== null) return scope;
    const searched = scope === null ? searchedScopes(all) : [scope];
    const recalled = await opened.recall({ ...request, scopes: searched });
    return {
      ok: true,
      value: { ...recalled, found: recalled.found.map((each) => (host === undefined ? each : { ...each, host })) },
    };
  };
  const results = await Promise.all(targets.map((target) => tryWith(target, (opened) => search(opened, target.options))));
  const answers = results.flatMap((result) => (result.ok ? [result.value] : []));
  if (answers.length === 0 || targets.length === 1) return results[0]!;
  const found = answers
    .flatMap((answer) => answer.found.map((each, rank) => ({ each, rank })))
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, request.limit)
    .map(({ each }) => each);
  const gaps = results.flatMap((result, i) =>
    (result.ok ? result.value.gaps : [`not searched: ${result.problem.what}`]).map(
      (gap) => `${targets[i]!.options.host ?? 'default memory'}: ${gap}`,
    ),
  );
  return { ok: true, value: { ...answers[0]!, found, gaps } };
}
