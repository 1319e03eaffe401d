/** Feeds the JetStream stream `alerts` to the fleet. A record is acknowledged once it is durable there, and its id drops repeats. */
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import type { NatsConnection } from '@nats-io/transport-node';
import type { FleetClient } from 'skein/fleet';
import { Alert } from './contracts.ts';

export async function forwardAlerts(connection: NatsConnection, team: FleetClient): Promise<void> {
  await (await jetstreamManager(connection)).consumers.add('alerts', { durable_name: team.name, ack_policy: 'explicit' });
  const consumer = await jetstream(connection).consumers.get('alerts', team.name);
  for await (const record of await consumer.consume()) {
    const alert = parseJson(record.string());
    if (Alert.check(alert)) {
      await team.send(Alert, alert, alert.id);
      record.ack();
    } else {
      console.error(`record ${record.seq} is not an alert, and stays in the stream: ${Alert.explain(alert).join('; ')}`);
      record.term();
    }
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}
