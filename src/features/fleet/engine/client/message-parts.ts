/**
 * Reads what one flow knows of a message, open or finished, and searches its attributes. A part is
 * the state of the message at one agent. It comes from the flow actor while the message is open,
 * and afterwards from its stored result and its view (the record with its attributes, status and
 * stream position).
 */
import type { Json } from '../../../../core/kernel/index.ts';
import { pickMetadata } from '../../../../core/structures/message-metadata.ts';
import {
  claimParts,
  isUnindexedTurn,
} from '../../../../migrations/features/fleet/engine/unscoped-messages.ts';
import {
  ATTRIBUTE_TABLE,
  attributePrefix,
  type EndedView,
  FLOW_ACTOR,
  RESULT_TABLE,
  type ResultRecord,
  STATUS_SUFFIX,
  VIEW_TABLE,
} from '../core/index.ts';
import type { AttributeQuery, MessagePart } from './message-access.ts';
import { type FlowPort, readAll } from '../port.ts';
import { askFlow } from '../ask.ts';

/**
 * Asks for the open parts before reading the stored ones, so that a part which ends meanwhile is
 * found among the records. With `user`, a `userKey`, the result is empty unless the message is
 * theirs.
 */
export async function readParts(port: FlowPort, id: string, user?: string): Promise<MessagePart[]> {
  const open = await askFlow(port, { ask: 'parts', id });
  const byAgent = async <Table extends string>(table: Table) =>
    new Map(
      (await readAll(port, table, `${id}/`)).map(
        ({ key, value }) => [key.slice(id.length + 1), value] as const,
      ),
    );
  const [views, results] = await Promise.all([byAgent(VIEW_TABLE), byAgent(RESULT_TABLE)]);

  const parts = new Map<string, MessagePart>();
  const add = (
    agent: string,
    fields: Omit<MessagePart, 'id' | 'agent'>,
    view: Partial<EndedView> = {},
  ): void => {
    const { name, checksum, attributes, batches } = view;
    const status = views.get(agent + STATUS_SUFFIX);
    const viewFields = {
      name,
      checksum,
      ...pickMetadata(view),
      attributes: { ...attributes },
      batches,
      status: typeof status === 'string' ? (JSON.parse(status) as Json) : null,
    };
    parts.set(agent, { id, agent, ...fields, ...viewFields });
  };

  const endedFields = ({
    error,
    isOffered,
    remote,
    user: owner,
  }: ResultRecord | EndedView): Omit<MessagePart, 'id' | 'agent' | 'type'> => ({
    state: error === undefined ? 'completed' : error.kind === 'cancelled' ? 'cancelled' : 'failed',
    isOffered,
    waitsFor: [],
    error,
    isComplete: remote === undefined,
    partition: remote,
    user: owner ?? undefined,
  });

  for (const [agent, result] of results) {
    add(agent, { ...endedFields(result), type: result.type ?? null });
  }
  for (const [agent, view] of views) {
    if (typeof view === 'string') continue;
    const isExpired =
      view.name !== undefined &&
      results.size === 0 &&
      (view.thread !== undefined || isUnindexedTurn(view));
    add(agent, { ...endedFields(view), type: view.type, ...(isExpired && { isExpired }) }, view);
  }
  for (const { agent, view, remote, ...fields } of open) {
    add(agent, { ...fields, isComplete: remote === undefined, partition: remote }, view);
  }

  const all = [...parts.values()];
  if (user === undefined || all.length === 0 || all.some((part) => part.user === user)) return all;

  return open.length > 0 ? [] : claimParts(port, all, views.values(), user);
}

export async function searchAttribute(
  port: FlowPort,
  { name, value, after, limit }: AttributeQuery,
): Promise<string[]> {
  const prefix = attributePrefix(name, value);
  const records = await port.read(FLOW_ACTOR, {
    table: ATTRIBUTE_TABLE,
    prefix,
    after: prefix + after,
    limit,
  });
  return records.map(({ key }) => key.slice(prefix.length));
}
