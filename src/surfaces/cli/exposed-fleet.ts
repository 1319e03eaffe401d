/** Connects `skein mcp` and `skein a2a` to the running fleet that `--fleet` names. */
import { MessageClient } from '../../features/fleet/client/message-client.ts';
import { SkeinError } from '../../core/kernel/index.ts';
import { connectToFleet } from '../../operations/running-fleet.ts';
import type { Outcome } from '../../platform/index.ts';
import { refuse } from '../../platform/problem.ts';
import { type Parsed, usage } from '../shared/flags.ts';
import { resolveHome, isHomeNamed } from '../shared/home.ts';
import type { Surface } from '../shared/surface.ts';
import { readClusterAddress } from './cluster/address.ts';

export interface ExposedFleet {
  readonly client: MessageClient;
  /**
   * Environment variables that point another `skein` command to the same state directory and
   * cluster.
   */
  readonly env: Readonly<Record<string, string>>;
  close(): Promise<void>;
}

/** Connects to the fleet. The value is null if `--fleet` is not given. */
export async function exposedFleet(
  command: string,
  flags: Parsed,
  surface: Surface,
): Promise<Outcome<ExposedFleet | null>> {
  const fleet = flags.text('fleet');
  if (fleet === null) {
    const stray = ['home', 'store', 'nats'].find((name) => flags.text(name) !== null);
    return stray === undefined
      ? { ok: true, value: null }
      : usage(`--${stray} requires --fleet`, `skein help ${command}`);
  }
  const home = resolveHome(flags, surface, { create: true });
  const given = readClusterAddress(flags, surface);
  if (!home.ok) return home;
  if (!given.ok) return given;
  const address = given.value;
  const env = {
    ...(isHomeNamed(flags, surface) ? { SKEIN_HOME: home.value } : {}),
    ...(address === null ? {} : { SKEIN_STORE: address.store }),
    ...(address?.nats === undefined ? {} : { SKEIN_NATS: address.nats }),
  };
  try {
    const link = await connectToFleet(home.value, address ?? {}, fleet);
    return {
      ok: true,
      value: {
        client: await MessageClient.open(link.connection, command),
        env,
        close: () => link.close(),
      },
    };
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return refuse({
      kind: 'missing',
      what: error.message,
      next: error.code === 'not-running' ? 'skein up' : `skein help ${command}`,
    });
  }
}
