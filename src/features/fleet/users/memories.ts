/** Reads and changes a cluster's memories for a client that has no replica, by asking the nodes. */
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { Amendment } from '../../memory/index.ts';
import type { Holders, NodeAmended, UserRecords } from './types.ts';

export async function listMemories(
  { nodes }: Holders,
  user: string,
  learned: readonly string[],
): Promise<UserRecords> {
  const notes: string[] = [];
  const answers = await Promise.all(
    nodes.map((node) =>
      node.ask({ do: 'export', user, learned }).catch(noteFailure(notes, node.name)),
    ),
  );
  if (notes.length === nodes.length) throw new SkeinError('unreachable', notes.join('; '));
  const records = answers.flatMap((answer) => answer ?? []);
  return { records: [...new Map(records.map((one) => [one.id, one])).values()], notes };
}

export async function amendMemory({ nodes }: Holders, amendment: Amendment): Promise<NodeAmended> {
  const notes: string[] = [];
  // One node at a time, because only one may write.
  for (const node of nodes) {
    const amended = await node
      .ask({ ...amendment, do: 'amend' })
      .catch(noteFailure(notes, node.name));
    if (amended !== null) return amended;
  }
  if (notes.length > 0) {
    throw new SkeinError('unreachable', `the change may not have been made. ${notes.join('; ')}`);
  }
  return null;
}

function noteFailure(notes: string[], node: string): (error: unknown) => null {
  return (error) => (notes.push(`No answer from ${node}: ${errorMessage(error)}`), null);
}
