/**
 * Derives the tables that erasure and export search from the declarations of the flow actor and the
 * host.
 */
import { HOST_ACTOR } from '../../../core/contracts/host.ts';
import { HOST_TABLES } from '../../../core/host/tables.ts';
import type { MessageTable, RecordWrite, TableName } from '../../../core/ports/index.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import { FLOW_TABLES } from '../engine/core/tables.ts';

const DECLARED = [
  ...Object.entries(FLOW_TABLES).map(([table, declaration]) => ({
    ...declaration,
    name: [FLOW_ACTOR, table] as const,
  })),
  ...Object.entries(HOST_TABLES).map(([table, declaration]) => ({
    ...declaration,
    name: [HOST_ACTOR, table] as const,
  })),
];
const OF_MESSAGES = DECLARED.filter((table) => table.owner === 'message');
const BY_NAME = new Map(OF_MESSAGES.map((table) => [table.name.join('/'), table]));

/** The tables of unfinished work. */
export const OPEN_TABLES: readonly TableName[] = withLifetime('running', 'open');
/**
 * All tables whose records belong to messages. Unfinished work comes first, so that a scan finds a
 * message that ends meanwhile.
 */
export const MESSAGE_TABLES: readonly TableName[] = [
  ...OPEN_TABLES,
  ...withLifetime('attached', 'finished'),
];
/** The flow actor's tables that have the hash of a user in their keys. */
export const USER_KEYED_TABLES: readonly string[] = DECLARED.filter(
  ({ owner }) => owner === 'user',
).map(({ name }) => name[1]);

/** The declaration of a record's table, if its records belong to messages. */
export function findMessageTable({
  actor,
  table,
}: Pick<RecordWrite, 'actor' | 'table'>): MessageTable | undefined {
  return BY_NAME.get(`${actor}/${table}`);
}

function withLifetime(...lifetimes: readonly MessageTable['lifetime'][]): TableName[] {
  return OF_MESSAGES.filter(({ lifetime }) => lifetimes.includes(lifetime)).map(({ name }) => name);
}
