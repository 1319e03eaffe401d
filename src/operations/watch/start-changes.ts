/**
 * Tells the operator which commands and budgets differ from the last start of `skein watch`. A
 * start accepts the `skein.yaml` that is checked out, and a pull may have changed it unseen.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, isPlainObject } from '../../core/kernel/index.ts';
import { spellOut } from '../../core/structures/invisible-text.ts';
import type { SkeinFile } from '../../features/runs/config/index.ts';
import { writeAtomic } from '../../runtime/embedded/atomic-file.ts';
import type { BaseSettingsOptions } from './base-settings.ts';
import type { WatchSettings } from './settings.ts';

const FILE = 'watch-start.json';
const FORMAT = 1;

/** The JSON text of each setting, by a key such as `limits.cost`. */
type Listed = Readonly<Record<string, string>>;

/** Logs the changes, and stores this start's settings in `home`. Never rejects. */
export async function reportStartChanges(
  home: string,
  accepted: SkeinFile,
  current: WatchSettings,
  log: BaseSettingsOptions['log'],
): Promise<void> {
  const path = join(home, FILE);
  const settings = listSettings(accepted, current);
  const last = await readLastStart(path);
  if (last === null) {
    const all = Object.entries(settings).map(([key, value]) => `${key} ${value}`);
    log(
      'info',
      spellOut(`no earlier start is recorded; the commands and budgets are: ${all.join(', ')}`),
    );
  } else {
    for (const key of Object.keys({ ...last, ...settings }).filter(
      (name) => last[name] !== settings[name],
    )) {
      log(
        'warn',
        spellOut(
          `changed since the last start: ${key} from ${last[key] ?? 'unset'} to ${settings[key] ?? 'unset'}`,
        ),
      );
    }
  }

  await writeAtomic(path, JSON.stringify({ format: FORMAT, settings }), { mode: 0o600 }).catch(
    (error: unknown) => log('warn', `cannot record this start in ${path}: ${errorMessage(error)}`),
  );
}

/** Null if the record is missing or unreadable, in which case every setting is listed. */
async function readLastStart(path: string): Promise<Listed | null> {
  try {
    const { format, settings } = JSON.parse(await readFile(path, 'utf8')) as {
      format: unknown;
      settings: Listed;
    };
    return format === FORMAT && Object.values(settings).every((value) => typeof value === 'string')
      ? settings
      : null;
  } catch {
    return null;
  }
}

/**
 * Agents and prices come only from the operator's file. The rest may also come from flags or the
 * base branch.
 */
function listSettings(
  { agents = {}, prices, sandbox }: SkeinFile,
  { run: { request }, turn, fleet }: WatchSettings,
): Listed {
  const { allowances, reproduce } = request;
  const chosen = ({ name, spec }: (typeof request.agents)[number]): string =>
    Object.hasOwn(agents, name) ? name : spec;
  const inDollars = (limits?: { readonly cost?: number }): object => ({
    ...limits,
    cost: limits?.cost && limits.cost / 1e6,
  });
  const settings = {
    '--agent': request.agents.map(chosen),
    agents,
    prices,
    reproduce: typeof reproduce === 'object' ? chosen(reproduce) : reproduce,
    reviewer: request.defaultReviewer,
    candidates: request.candidates,
    setup: request.setup,
    checks: request.checks?.map(({ command }) => command),
    regenerate: request.regenerate?.command,
    sandbox: { ...request.access, enabled: sandbox?.enabled },
    limits: {
      cost: turn.maxCostUsd,
      'cost-day': fleet.dailyBudgetUsd,
      agents: fleet.concurrency,
      attempts: request.attemptsMax,
      run: inDollars(allowances?.all),
      each: inDollars(allowances?.each),
    },
  };
  return Object.fromEntries(flatten(settings, []));
}

function flatten(value: unknown, path: readonly string[]): [string, string][] {
  if (isPlainObject(value)) {
    return Object.entries(value).flatMap(([key, field]) => flatten(field, [...path, key]));
  }
  return value == null ? [] : [[path.join('.'), JSON.stringify(value)]];
}
