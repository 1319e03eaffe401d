/** Publishes a fleet's output log to a sink. The cursor moves only after the broker has stored the outputs. */
import { jetStreamPublisher } from './jetstream-sink.ts';
import { kafkaPublisher } from './kafka-sink.ts';
import { readPages, type Transfer } from './transfer.ts';
import type { ReportGap, Sink } from './types.ts';

export async function runSink(sink: Sink, transfer: Transfer): Promise<void> {
  const publish = await ('kafka' in sink ? kafkaPublisher(sink, transfer) : jetStreamPublisher(sink, transfer));
  const { orderingKey } = sink.contract;
  const failOnGap: ReportGap = (what) =>
    Promise.reject(new Error(`${what}: give the sink a new "name" to continue without them`));
  await readPages(transfer.fleet.log, sink, transfer, failOnGap, async (page) => {
    await transfer.unhalted();
    const records = page.map(({ message: { id, type, data, traceparent } }) => {
      const key = (orderingKey === null ? null : (data as Record<string, unknown>)[orderingKey]) ?? id;
      const headers = { 'skein-type': type, ...(traceparent && { traceparent }) };
      return { id, key: typeof key === 'string' ? key : JSON.stringify(key), value: JSON.stringify(data), headers };
    });
    await publish(records);
  });
}
