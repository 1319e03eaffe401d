/** Decides how a Kafka sink maps keys to partitions, and remembers it: another mapping would move keys that have records. */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { askCursor } from '../ask.ts';
import type { ConnectionContext } from './connection-context.ts';
import type { KafkaSink, Partitioner } from './types.ts';

/** Call it before the sink's cursor is created. A cursor without a stored choice is that of a sink of Skein 0.3.0. */
export async function choosePartitioner(sink: KafkaSink, { name, label, fleet, warn }: ConnectionContext): Promise<Partitioner> {
  const readCursor = async (cursor: string): Promise<number | null> => await askCursor(fleet.methods.host, cursor);
  // The choice is stored as a cursor, which every release can read. A cursor only advances, so odd stands for `kafka`.
  const marker = `skein-partitioner-${sha256Hex(name).slice(0, 24)}`;
  const count = await readCursor(marker);
  const stored = count === null ? undefined : count % 2 === 1 ? 'kafka' : 'legacy';
  // A node of Skein 0.3.0 that takes the sink over would use its own mapping.
  const isOld = (await readCursor(name)) !== null || fleet.hasOlderSinks?.() === true;
  const chosen = sink.partitioner ?? stored ?? (isOld ? 'legacy' : 'kafka');
  if (chosen !== stored) await fleet.log.acknowledge(marker, count === null ? Number(chosen === 'kafka') : count + 1);
  if (chosen === 'legacy' && sink.partitioner === undefined) {
    warn(
      `${label} maps keys to partitions as Skein 0.3.0 did, which differs from Kafka's own producer unless the number of partitions is a power of two. Set partitioner: 'kafka' on the sink to change that, which moves keys, or partitioner: 'legacy' to keep it`,
    );
  }
  return chosen;
}
