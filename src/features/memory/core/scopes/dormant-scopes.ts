/**
 * Reads the settings and summaries of a host's memory scopes at startup, page by page. Every end
 * user has a scope, so there can be very many. Most are "dormant": only their names are kept in RAM
 * until they are used.
 */
import { equalJson, type Json } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { eachRecord, type RecordSource } from '../../../../core/ports/record-source.ts';
import { compareStamps, type HybridStamp } from '../../../../core/structures/hybrid-clock.ts';
import { DEFAULT_SCOPE_SETTINGS, isUserScope } from '../sharing/access.ts';
import { RECORD_VERSION, SUMMARY_TABLE } from './scope-summary.ts';

export interface StoredScopes {
  /** Names of the user scopes that have the default settings and need no work at startup. */
  readonly dormant: readonly string[];
  /** The newest timestamp in the dormant scopes. */
  readonly stamp: HybridStamp | null;
  /** The settings and summaries of the other scopes. */
  readonly records: readonly StoredRecord[];
}

/** Joins the `scope` and `summary` tables, which are both sorted by scope name. */
export function readScopes(stored: RecordSource): StoredScopes {
  const dormant: string[] = [];
  const records: StoredRecord[] = [];
  let stamp: HybridStamp | null = null;
  const keep = (table: string, key: string, value: Json): void =>
    void records.push({ table, key, value, version: RECORD_VERSION });
  const summaries = eachRecord(stored, SUMMARY_TABLE);
  let next = summaries.next().value;
  for (const { key, value } of eachRecord(stored, 'scope')) {
    for (; next !== undefined && next.key < key; next = summaries.next().value) {
      keep(SUMMARY_TABLE, next.key, next.value);
    }
    const summary = next?.key === key ? next.value : null;
    if (
      summary?.isEager === false &&
      isUserScope(key) &&
      equalJson(value, DEFAULT_SCOPE_SETTINGS)
    ) {
      dormant.push(key);
      if (stamp === null || compareStamps(summary.stamp, stamp) > 0) ({ stamp } = summary);
      next = summaries.next().value;
    } else {
      keep('scope', key, value);
    }
  }
  for (; next !== undefined; next = summaries.next().value) {
    keep(SUMMARY_TABLE, next.key, next.value);
  }
  return { dormant, stamp, records };
}
