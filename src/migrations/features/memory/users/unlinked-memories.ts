/**
 * Releases up to 0.3.0 did not link a common memory to the end user for whom it was written. Only a
 * fleet's history shows which memories a user's messages stored.
 */
import { memory } from '../../../../core/contracts/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { MemoryQueries } from '../../../../features/memory/core/index.ts';
import { linkScope } from '../../../../features/memory/core/sharing/access.ts';
import { MemoryRefused } from '../../../../features/memory/errors.ts';
import type { Asker } from '../../../../platform/ask.ts';

/**
 * Links those of `ids` that are common memories to the user. A call that was interrupted can be
 * repeated.
 */
export async function linkCommonMemories(
  client: { govern<T>(contract: Contract<T>, data: T): Promise<memory.MemoryAnswer> },
  ask: Asker<MemoryQueries>,
  user: string,
  ids: readonly string[],
): Promise<void> {
  const linked = new Set((await ask({ ask: 'common-links', user })).map(({ id }) => id));
  for (const id of await ask({
    ask: 'stored-common',
    ids: ids.filter((each) => !linked.has(each)),
  })) {
    const answer = await client.govern(memory.LearnIntent, { scope: linkScope(user), text: id });
    if (!answer.ok) {
      throw new MemoryRefused(
        answer.reason,
        `cannot record that the memory ${id} is theirs: ${answer.message}`,
      );
    }
  }
}
