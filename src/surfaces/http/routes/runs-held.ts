/** The changes that wait for a person, in all runs. */
import type { ApiContext } from '../context.ts';
import { readerOf } from './runs-data.ts';
import type { HeldChange } from './runs-schemas.ts';

export { HeldChange } from './runs-schemas.ts';

/** Newest run first; none outside a git repository. */
export async function heldChanges(context: ApiContext): Promise<HeldChange[]> {
  const reader = await readerOf(context);
  return reader === null ? [] : (await reader.digests(await reader.numbers())).flatMap(({ held }) => held);
}
