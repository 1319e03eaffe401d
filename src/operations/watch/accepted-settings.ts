/**
 * Combines the team's `skein.yaml` with the one that the operator has accepted. The team decides
 * how work is judged and merged. Whoever can merge a change must not thereby reach the service's
 * machine or money.
 */
import { isDeepStrictEqual } from 'node:util';
import { namesAgent, parseAmount, type SkeinFile } from '../../features/runs/config/index.ts';
import { WATCH_DEFAULTS } from './settings.ts';

/** Returns the value that applies. */
type Rule<T> = (proposed: T | undefined, accepted: T | undefined) => T | undefined;
type RuleTable<T> = { readonly [K in keyof T]-?: Rule<NonNullable<T[K]>> };

const team = <T>(proposed: T): T => proposed;
const operator = <T>(_proposed: T, accepted: T): T => accepted;
const fewer = <T>(proposed?: T[], accepted?: T[]): T[] | undefined =>
  proposed?.filter((grant) => accepted?.includes(grant));

/**
 * Without `byDefault`, the default depends on the machine, so setting or removing the limit is left
 * to the operator.
 */
function lower<T extends number | string>(byDefault: number = Number.NaN): Rule<T> {
  const amount = (value: T | undefined): number =>
    value === undefined ? byDefault * 1e6 : parseAmount(value, 1e6);
  return (proposed, accepted) => (amount(proposed) <= amount(accepted) ? proposed : accepted);
}

function mapping<T extends object>(rules: RuleTable<T>): Rule<T> {
  return (proposed, accepted) => {
    const keys = Object.keys(rules) as (keyof T)[];
    const entries = keys.map((key) => [
      key,
      rules[key](proposed?.[key] ?? undefined, accepted?.[key] ?? undefined),
    ]);
    const given = entries.filter(([, value]) => value !== undefined);
    return given.length === 0 ? undefined : (Object.fromEntries(given) as T);
  };
}

type Section<K extends keyof SkeinFile> = NonNullable<SkeinFile[K]>;
const AMOUNTS = { tokens: lower(), memory: lower(), processes: lower(), files: lower() };
const fileRule = (dailyDefaultUsd: number): Rule<SkeinFile> =>
  mapping<SkeinFile>({
    checks: team,
    jobs: team,
    setup: team,
    services: team,
    directory: team,
    allow: team,
    hold: team,
    quarantine: team,
    evidence: team,
    reproduce: (proposed, accepted) =>
      proposed !== undefined && namesAgent(proposed) ? accepted : proposed,
    reviewer: team,
    candidates: team,
    require: team,
    regenerate: team,
    sandbox: mapping<Section<'sandbox'>>({
      enabled: operator,
      read: fewer,
      files: fewer,
      services: fewer,
    }),
    preview: team,
    'commit-message': team,
    questions: team,
    waitForUsageLimit: team,
    forge: operator,
    watch: mapping<Section<'watch'>>({
      people: team,
      tickets: operator,
      label: team,
      base: operator,
      merge: team,
      comments: team,
      rounds: team,
      seconds: team,
    }),
    routing: team,
    agents: operator,
    prices: operator,
    limits: mapping<Section<'limits'>>({
      minutes: team,
      agents: lower(WATCH_DEFAULTS.concurrency),
      checks: lower(),
      attempts: team,
      cost: lower(WATCH_DEFAULTS.maxCostUsd),
      'cost-day': lower(dailyDefaultUsd),
      run: mapping<NonNullable<Section<'limits'>['run']>>(AMOUNTS),
      each: mapping<NonNullable<Section<'limits'>['each']>>({ ...AMOUNTS, cost: lower(Infinity) }),
    }),
    // Dropping a scope would escape a halt of it.
    scopes: (proposed, accepted) =>
      accepted === undefined ? proposed : [...new Set([...(proposed ?? []), ...accepted])],
    policies: mapping<Section<'policies'>>({ 'fail-on': team }),
  });

/** The settings that apply. */
export function withinAccepted(
  proposed: SkeinFile,
  accepted: SkeinFile,
  dailyDefaultUsd: number,
): SkeinFile {
  return fileRule(dailyDefaultUsd)(proposed, accepted) ?? {};
}

/** The keys whose values differ, such as `limits.cost`. */
export function changedKeys(
  before: unknown,
  after: unknown,
  path: readonly string[] = [],
): string[] {
  if (isDeepStrictEqual(before, after)) return [];
  if (!isMapping(before) || !isMapping(after)) return [path.join('.')];
  return Object.keys({ ...before, ...after }).flatMap((key) =>
    changedKeys(before?.[key], after?.[key], [...path, key]),
  );
}

function isMapping(value: unknown): value is Readonly<Record<string, unknown>> | undefined {
  return value === undefined || (typeof value === 'object' && !Array.isArray(value));
}
