/**
 * Checks the stored records of a memory against its signed logs. The signatures show whether a log
 * was changed, and the entries, which recall reads, must be what the logs yield.
 *
 * An entry also depends on settings that are not stored, such as conflict rules and ceilings. Such
 * a field must have a value that some setting could produce.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import { memory } from '../../../../core/contracts/index.ts';
import { equalJson, hex } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableValue, recordValue } from '../../../../core/ports/tables.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import { compareStamps, HybridClock } from '../../../../core/structures/index.ts';
import {
  baseScopeName,
  DEFAULT_SCOPE_SETTINGS,
  validOperationCount,
  SCOPE_TABLE,
} from '../sharing/access.ts';
import { Backlog } from '../entries/backlog.ts';
import { byKey } from '../scopes/cold-source.ts';
import {
  type DerivationRules,
  type DerivedEntry,
  deriveEntry,
  fitToRecord,
  formatEntryId,
} from '../entries/entry-derivation.ts';
import { replacedIds } from '../entries/fact-fields.ts';
import { GroupKeys, type KeyBoxes, readBoxed } from '../sharing/group-keys.ts';
import { ScopeLogs } from './log-storage.ts';
import { Scope, type ScopeOptions } from '../scopes/scope.ts';
import {
  BACKLOG_MARK_TABLE,
  GENERATION_TABLE,
  GROUP_KEY,
  memoryScopeTerms,
} from '../scopes/scope-registry.ts';
import { type ScopeSummary, SUMMARY_TABLE } from '../scopes/scope-summary.ts';
import { erasedIds } from './tombstones.ts';
import { mayBeOutdated } from '../../../../migrations/features/memory/core/scopes/outdated-entries.ts';

/** A time at which every operation is due. */
export const END_OF_TIME: number = 2 ** 47;
const RULES: DerivationRules = {
  certified: () => false,
  speaker: (_, named) => named,
  ceiling: () => 1000,
};
/** The fields that neither a setting nor the choice among concurrent values affects. */
const FIXED_FIELDS = [
  'id',
  'scope',
  'type',
  'subject',
  'relation',
  'tags',
  'links',
  'sources',
  'origin',
  'succeeded',
  'failed',
  'expires',
] as const;

export interface RecordsChecked {
  /** The entries that match the logs. */
  readonly memories: number;
  /** The entries that were waiting to be derived again, and so cannot be compared. */
  readonly pending: number;
  readonly findings: readonly string[];
  /** The ids of the memories that the logs have erased. */
  readonly erased: readonly string[];
}

/** An empty replica of a scope, which is only used to verify operations. */
export function scratchScope(
  name: string,
  primitives: Crypto,
  more: Pick<ScopeOptions, 'keys' | 'limit'> = {},
): Scope {
  const options = {
    crypto: primitives,
    clock: new HybridClock(0),
    salt: [0, 0] as const,
    cells: 1,
    ...more,
  };
  return new Scope(memoryScopeTerms(name, more.keys !== undefined), options);
}

/**
 * `records` are the readable records of the memory actor. `unreadable` has the ids of entries that
 * are already reported. `boxes` decrypts the keys of encrypted federations.
 */
export function checkRecords(
  records: readonly StoredRecord[],
  unreadable: ReadonlySet<string>,
  primitives: Crypto,
  boxes: KeyBoxes | null,
): RecordsChecked {
  const tables = groupBy(records, ({ table }) => table);
  const read = <Table extends string>(table: Table): Map<string, TableValue<Table>> =>
    new Map(tables.get(table)?.map(({ key, value }) => [key, recordValue(table, value)]));
  const allSettings = read(SCOPE_TABLE);
  const summaries = read(SUMMARY_TABLE);
  const marks = read(BACKLOG_MARK_TABLE);
  const generations = read(GENERATION_TABLE);
  const entries = read(memory.ENGRAM_TABLE);
  const keyEntries = [...entries.values()].filter(({ relation }) => relation === GROUP_KEY);
  const replaced = new Set([...entries.values()].flatMap((entry) => replacedIds(entry)));
  const logs = groupBy((tables.get('log') ?? []).toSorted(byKey), ({ key }) => key.slice(0, 16));
  const names = new Set([
    ...allSettings.keys(),
    ...summaries.keys(),
    ...Array.from(entries.values(), ({ scope }) => scope),
  ]);
  const findings: string[] = [];
  const erased: string[] = [];
  const rebuilding = new Set<string>();
  let memories = 0;
  let pending = 0;

  for (const name of names) {
    const settings = allSettings.get(baseScopeName(name)) ?? DEFAULT_SCOPE_SETTINGS;
    const scope = scratchScope(name, primitives, {
      limit: ({ author, epoch }) => validOperationCount(hex(author), epoch, settings),
      ...(settings.sealed ? { keys: groupKeys(name, keyEntries, primitives, boxes) } : {}),
    });
    const storageKey = hex(scope.hash.subarray(0, 8));
    const { damaged } = new ScopeLogs(scope, generations.get(storageKey) ?? 0).load(
      logs.get(storageKey) ?? [],
      END_OF_TIME,
    );
    if (logs.delete(storageKey) && !allSettings.has(baseScopeName(name))) {
      findings.push(`the settings of the scope ${name} were deleted`);
    }
    for (const key of damaged) {
      findings.push(
        `the record log/${key} of the scope ${name} was changed, or the one before it is missing`,
      );
    }
    if (damaged.length === 0 && lacksOperations(scope, summaries.get(name))) {
      findings.push(`operations were deleted from the signed log of the scope ${name}`);
    }

    for (const id of erasedIds(scope)) erased.push(id);

    const mark = marks.get(storageKey);
    const backlog = new Backlog();
    if (mark !== undefined) backlog.restore(mark, scope);
    if (mark === 'all') rebuilding.add(name);
    for (const record of scope.fold.records()) {
      const id = formatEntryId(scope, record);
      const stored = entries.get(id);
      const derived = deriveEntry(scope, record, () => 'fork', RULES);
      entries.delete(id);
      if (backlog.has(record)) {
        pending += 1;
      } else if (derived === null) {
        if (stored !== undefined) {
          findings.push(`the memory ${id} in ${name} is stored, but its signed log has removed it`);
        }
      } else if (stored === undefined) {
        if (!unreadable.has(id)) {
          findings.push(
            `the memory ${id} in ${name} is in the signed log, but its record was deleted`,
          );
        }
      } else {
        const changed = changedFields(
          stored,
          derived,
          replaced.has(id),
          mayBeOutdated(summaries.get(name)),
        );
        if (changed.length === 0) {
          memories += 1;
        } else {
          findings.push(
            `the memory ${id} in ${name} differs from its signed log in: ${changed.join(', ')}`,
          );
        }
      }
    }
  }
  for (const [id, { scope }] of entries) {
    if (rebuilding.has(scope)) {
      pending += 1;
    } else {
      findings.push(
        `the memory ${id} in ${scope} is in no signed log: it was added, or its log was changed`,
      );
    }
  }
  for (const [first] of logs.values()) {
    findings.push(`the record log/${first!.key} belongs to no known scope`);
  }
  return { memories, pending, findings, erased };
}

function changedFields(
  stored: memory.EngramRecord,
  { engram, answers }: DerivedEntry,
  isReplaced: boolean,
  mayLackMetadata: boolean,
): string[] {
  const signed = fitToRecord(engram);
  const differs = (field: keyof memory.EngramRecord): boolean =>
    !equalJson(stored[field] ?? null, signed[field] ?? null);
  // An author is shown by their key if the key may not write under their name.
  const shown = answers.filter(({ author, key }) =>
    [author, `key/${hex(key.subarray(0, 8))}`].includes(stored.author),
  );
  // Other memories can end a fact, and can win against a fact or a skill.
  const isInGroup =
    signed.type === 'procedural' || (signed.subject !== null && signed.relation !== null);
  const mayGetPeriod =
    isInGroup || isReplaced || signed.object !== null || replacedIds(signed).length > 0;
  const others = {
    author: shown.length === 0,
    // A merge function can turn concurrent values into any text.
    text:
      (answers.length === 1 || stored.contested) &&
      !answers.some(({ text }) => text === stored.text),
    object: differs('object') && !answers.some(({ object }) => object === stored.object),
    status: answers.length === 1 && differs('status'),
    confidence: stored.confidence > Math.max(...answers.map(({ confidence }) => confidence)),
    authority: stored.authority > signed.authority,
    validFrom: (!mayGetPeriod || signed.validFrom !== null) && differs('validFrom'),
    validTo: mayGetPeriod
      ? (stored.validTo ?? Infinity) > (signed.validTo ?? Infinity)
      : differs('validTo'),
    metadata: !(mayLackMetadata && stored.metadata === undefined) && differs('metadata'),
    archived: (!isInGroup || signed.archived) && differs('archived'),
    events: stored.document === signed.document && differs('events'),
    document: signed.document !== null && differs('document'),
  };
  return [
    ...FIXED_FIELDS.filter(differs),
    ...Object.entries(others).flatMap(([field, isChanged]) => (isChanged ? [field] : [])),
  ];
}

/** Whether the logs have less than the scope's summary, which was committed with them, says. */
function lacksOperations({ logs, forks }: Scope, summary: ScopeSummary | undefined): boolean {
  if (summary === undefined || forks.size > 0) return false;
  const hasNewest =
    summary.stamp.ms === 0 ||
    logs.some((log) => compareStamps(log.stamp(log.length - 1), summary.stamp) >= 0);
  const isCompacted = logs.some(({ base }) => base > 0);
  return (
    !hasNewest ||
    (!isCompacted && logs.reduce((sum, { length }) => sum + length, 0) < summary.operations)
  );
}

function groupKeys(
  name: string,
  keyEntries: readonly memory.EngramRecord[],
  primitives: Crypto,
  boxes: KeyBoxes | null,
): GroupKeys {
  const keys = new GroupKeys(primitives);
  const federation = baseScopeName(name).slice('collective/'.length);
  for (const { scope, text } of keyEntries) {
    const boxed = scope === `control/${federation}` ? readBoxed(text) : null;
    const key = boxed && boxes?.open(federation, boxed);
    if (key != null) keys.addKey(boxed!.number, key);
  }
  return keys;
}
