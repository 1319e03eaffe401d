/** The public `openFlow`. It gives a flow with `retention` the same expiry of records as a fleet. */
import type { Contract } from '../../../core/protocol/index.ts';
import { FLOW_ACTOR } from '../../flow/core/index.ts';
import { type Flow, type FlowOptions, openFlowWith } from '../../flow/open.ts';
import type { ExpiringPartition } from './partition.ts';

/**
 * Opens a durable flow of agents, and resumes any messages that an earlier process left unfinished.
 *
 * @throws CannotStart if the agents' inputs and outputs do not connect, and in the same cases as `openHost`.
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @example
 * const flow = await openFlow({ name: 'shop', home: '.skein', inputs: [Order], outputs: [Invoice], agents: [bill] });
 * await flow.send(Order, { customer: 'acme', cents: 1200 }, 'order-1');
 * await flow.settled();
 * await flow.close();
 */
export async function openFlow<const O extends readonly Contract[] = readonly Contract[]>(
  options: FlowOptions<O>,
): Promise<Flow<NoInfer<O[number]>>> {
  const flow = await openFlowWith(options, {});
  const { name, retention, keepOutputs } = options;
  const { passphrase, seal } = options as { readonly passphrase?: unknown; readonly seal?: unknown };
  // Only the host can read records that are encrypted with a passphrase.
  if (retention === undefined || (passphrase ?? seal) !== undefined) return flow;
  const { keepRecordsExpiring } = await import('./keep-expiring.ts');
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
