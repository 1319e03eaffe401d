/** The mesh commands that summarize the recent past, from the ledger and the incident and conflict logs. */
import { formatDuration } from '../../../core/kernel/duration.ts';
import { INCIDENTS_MAX } from '../core/index.ts';
import { behindLines, count, incidentLines, pluralize, ITEMS_SHOWN_MAX, formatClockTime } from '../format.ts';
import { MEASURE } from '../kpis.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { MeshCommandReply, Line } from './types.ts';

/** The word that users see for each prefix of an operation id. */
const KINDS: Readonly<Record<string, string>> = { sync: 'broadcast', record: 'broadcast', observe: 'question', act: 'task' };
const CONFLICTS_MAX = 200;

const operationKind = (operation: string): string | undefined => KINDS[operation.split('-')[0]!];

export async function recentActivity(mesh: LiveMesh, minutes: number): Promise<MeshCommandReply> {
  const since = Date.now() - minutes * 60_000;
  const operations = mesh
    .ledger()
    .entries.filter(
      ({ at, operation }) => at >= since && !operation.startsWith(MEASURE) && operationKind(operation) !== undefined,
    );
  const incidents = (await mesh.incidents(INCIDENTS_MAX)).filter(({ at }) => at >= since);
  const { conflicts, next } = await mesh.conflicts({ since, limit: CONFLICTS_MAX });
  const totals = [
    pluralize(operations.length, 'operation'),
    `${incidents.length === INCIDENTS_MAX ? 'at least ' : ''}${pluralize(incidents.length, 'incident')}`,
    `${next === null ? '' : 'more than '}${pluralize(conflicts.length, 'conflict')}`,
  ];
  const says: Line[] = [
    { text: `in the last ${formatDuration(minutes * 60_000)}: ${totals.join(', ')}`, tone: 'strong' },
    ...[...Map.groupBy(operations, ({ operation }) => operationKind(operation)!)].map(([kind, all]) => ({
      text: `${pluralize(all.length, kind)}, ${count(all.filter(({ status }) => status === 'SUCCESS' || status === 'COMPLETE').length)} successful`,
    })),
    ...(incidents.length === 0 ? [] : incidentLines(incidents.slice(0, ITEMS_SHOWN_MAX))),
  ];
  const more = incidents.length > ITEMS_SHOWN_MAX ? 'skein mesh incidents' : '';
  return { ok: true, says, data: { since, operations, incidents, conflicts }, next: more };
}

export function lastBroadcast(mesh: LiveMesh): MeshCommandReply {
  const entry = mesh.ledger().entries.findLast(({ operation }) => operationKind(operation) === 'broadcast');
  if (entry === undefined) return { ok: true, says: [{ text: 'no broadcast has been recorded', tone: 'dim' }], data: null };
  const { operation, at, status, invited, committed, missed } = entry;
  const text = mesh.picture.operation(operation)?.text ?? null;
  const others = missed.length > ITEMS_SHOWN_MAX ? ` and ${count(missed.length - ITEMS_SHOWN_MAX)} more` : '';
  const says: Line[] = [
    { text: `broadcast${text === null ? '' : ` "${text}"`} at ${formatClockTime(at)}: ${status}`, tone: 'strong' },
    { text: `${count(committed)} of ${pluralize(invited, 'invited agent')} received it on time` },
    ...(missed.length === 0 ? [] : [{ text: `late or silent: agent ${missed.slice(0, ITEMS_SHOWN_MAX).join(', ')}${others}` }]),
    ...behindLines(mesh.behind),
  ];
  return { ok: true, says, data: { operation, text, at, status, invited, committed, missed, behind: mesh.behind } };
}
