/** Gives a flow with `retention` the same expiry of records as a fleet. */
import type { Contract } from '../../../core/protocol/index.ts';
import { FLOW_ACTOR } from '../engine/core/index.ts';
import type { Flow, FlowOptions } from '../engine/index.ts';
import { keepRecordsExpiring } from './keep-expiring.ts';
import type { ExpiringPartition } from './partition.ts';

/** Returns the flow, with a `close` and a `drain` that also stop the expiry. */
export function expireInFlow<C extends Contract>(
  flow: Flow<C>,
  options: Pick<FlowOptions, 'name' | 'retention' | 'keepOutputs'>,
): Flow<C> {
  const { name, retention, keepOutputs } = options;
  const { passphrase, seal } = options as { readonly passphrase?: unknown; readonly seal?: unknown };
  // Only the host can read records that are encrypted with a passphrase.
  if (retention === undefined || (passphrase ?? seal) !== undefined) return flow;
  const expire: ExpiringPartition['expire'] = (request) => {
    const report = { ...request, do: 'expire', key: '', run: 0 };
    return flow.host.submit!(FLOW_ACTOR, [report]);
  };
  const stop = keepRecordsExpiring(
    { retention, idleStateMs: undefined, agents: [], expiresOutputs: keepOutputs === undefined },
    {
      partitions: async () => [{ store: await flow.host.erasable!(), expire }],
      warn: (detail) => process.emitWarning(`the flow ${name}: ${detail}`, 'SkeinWarning'),
      stopping: new AbortController().signal,
    },
  );
  return {
    ...flow,
    close: async () => void (await Promise.all([stop(), flow.close()])),
    async drain(how) {
      const drained = await flow.drain(how);
      await stop();
      return drained;
    },
  };
}
