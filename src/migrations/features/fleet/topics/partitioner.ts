/**
 * Keeps the mapping of keys to partitions for a Kafka sink that 0.3.0 created, because another
 * mapping would move keys that have records. Later releases store each sink's mapping as a cursor.
 * A sink with a cursor of its own but no mapping is one of 0.3.0.
 */
import { InvalidOptionError, sha256Hex } from '../../../../core/kernel/index.ts';
import { askCursor } from '../../../../features/fleet/ask.ts';
import type { ConnectionContext } from '../../../../features/fleet/topics/connection-context.ts';
import type { KafkaSink, Partitioner } from '../../../../features/fleet/topics/types.ts';

/**
 * Returns the sink's mapping, and stores it. Call it before the sink's cursor is created.
 *
 * @throws InvalidOptionError if the sink asks for `legacy`, but does not have that mapping.
 */
export async function choosePartitioner(
  sink: KafkaSink,
  { name, label, fleet, warn }: Pick<ConnectionContext, 'name' | 'label' | 'fleet' | 'warn'>,
): Promise<Partitioner> {
  const readCursor = async (cursor: string): Promise<number | null> =>
    await askCursor(fleet.methods.host, cursor);
  // A cursor only advances, so odd stands for `kafka`.
  const marker = `skein-partitioner-${sha256Hex(name).slice(0, 24)}`;
  const count = await readCursor(marker);
  const isLegacy = count === null ? (await readCursor(name)) !== null : count % 2 === 0;
  if (sink.partitioner === 'legacy' && !isLegacy) {
    throw new InvalidOptionError(
      `${label} has partitioner: 'legacy', which is only for a sink that already uses it: remove the option`,
    );
  }

  const chosen = sink.partitioner ?? (isLegacy ? 'legacy' : 'kafka');
  if (count === null) await fleet.log.acknowledge(marker, Number(chosen === 'kafka'));
  else if (isLegacy && chosen === 'kafka') await fleet.log.acknowledge(marker, count + 1);
  if (isLegacy && sink.partitioner === undefined) {
    warn(
      `${label} maps keys to partitions as Skein 0.3.0 did, which differs from Kafka's own producer unless the number of partitions is a power of two. Set partitioner: 'kafka' on the sink to change that, which moves keys, or partitioner: 'legacy' to keep it`,
    );
  }
  return chosen;
}
