/** The JSON documents of operations, which the CLI prints and MCP tools return. */
import type { RunRow } from '../../features/runs/index.ts';
import type { Explained, OrderedHalt, Verification } from '../../operations/index.ts';
import type { Learned } from '../../operations/memory/learn.ts';
import type { Recalled } from '../../operations/memory/recall.ts';
import { iso } from './iso-time.ts';

export function haltDocument(halt: OrderedHalt): object {
  return { schema: 'skein.halt.v1', ...halt };
}

export function runsDocument(rows: readonly RunRow[]): object {
  return {
    schema: 'skein.runs.v1',
    runs: rows.map((row) => ({ ...row, startedAt: iso(row.startedAt) })),
  };
}

export function explanationDocument(
  subject: string,
  { run, lines, left, mismatches = [] }: Explained,
): object {
  const steps = lines.map(({ plain: _plain, attempt: _attempt, ...line }) => ({
    ...line,
    at: iso(line.at),
  }));
  return {
    schema: 'skein.explanation.v1',
    run,
    subject,
    steps,
    left,
    ...(mismatches.length > 0 && { mismatches }),
  };
}

export function verificationDocument(verified: Verification): object {
  const ledgers = 'ledgers' in verified.report ? verified.report.ledgers : [verified.report];
  const scope = ledgers.some(({ skipped }) => skipped !== undefined) ? { partial: true } : {};
  if (verified.of === 'cluster') {
    return { schema: 'skein.verify-all.v1', fleet: verified.fleet, ...scope, ...verified.report };
  }
  if (verified.of === 'directory') {
    return { schema: 'skein.verify-all.v1', ...scope, ...verified.report };
  }
  const {
    sound,
    entries,
    erased,
    erasures,
    pruned = 0,
    root,
    signed,
    witnessed,
    keys,
    checkpoint,
    findings,
  } = verified.report;
  const counts = {
    ...scope,
    entries,
    skipped: verified.report.skipped,
    erased,
    erasures,
    pruned,
    memory: verified.report.memory,
    checkpointWarning: verified.report.checkpointWarning,
    keyMissing: verified.report.keyMissing,
  };
  return {
    schema: 'skein.verify.v1',
    run: verified.name,
    sound,
    ...counts,
    root,
    signed,
    witnessed,
    keys,
    checkpoint,
    findings,
  };
}

export function learnedDocument(learned: Learned): object {
  return { schema: 'skein.memory-learned.v1', ...learned };
}

export function recalledDocument(recalled: Recalled): object {
  return {
    schema: 'skein.memory-recalled.v1',
    ...recalled,
    found: recalled.found.map((each) => ({ ...each, at: iso(each.at) })),
  };
}

export function noMemoriesDocument(home: string): object {
  return { schema: 'skein.memory-empty.v1', home };
}

export function membersDocument(fleet: string, members: readonly object[]): object {
  return { schema: 'skein.mesh-members.v1', fleet, members };
}
