/**
 * Keeps a canary (a new version of an agent that gets a growing share of its messages) consistent
 * across a fleet's partitions. It combines their statistics, and sends them the same share and the
 * same verdict: whether to promote the canary or roll it back. It stores nothing, so any node can
 * take over.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fleetStep, fleetVerdict, type FlowAgent } from '../engine/core/index.ts';
import type { ClusterNode } from '../cluster/types.ts';
import { partitionHost } from '../names.ts';
import type { PartitionLink } from './link.ts';

const EVERY_MS = 1_000;

/** Runs until the link closes, and acts only while this node owns the first partition. */
export async function alignCanaries(
  node: ClusterNode,
  link: PartitionLink,
  agents: readonly FlowAgent[],
): Promise<void> {
  while (!link.closed.aborted) {
    if (node.holds(partitionHost(node.fleet.name, 0))) await align(node, link, agents);
    await sleep(EVERY_MS, undefined, { signal: link.closed, ref: false }).catch(() => {});
  }
}

/**
 * Runs one round. A `release` is one partition's state of a canary. Without a verdict, partitions
 * with too small a share are advanced. A partition that does not answer is updated in a later
 * round.
 */
async function align(
  node: ClusterNode,
  link: PartitionLink,
  agents: readonly FlowAgent[],
): Promise<void> {
  const statuses = await Promise.all(
    link.all.map((one) => link.request(one, { op: 'status' }).catch(() => null)),
  );
  // Skip the round, since the first partition may have an operator's decision.
  if (statuses[0] === null) return;
  for (const { name: agent, canary } of agents) {
    if (canary === undefined) continue;
    const { version } = canary;
    const releases = statuses.map(
      (status) =>
        status?.agents.find(({ name, release }) => name === agent && release?.edition === version)
          ?.release ?? null,
    );
    const verdict = fleetVerdict(canary, releases);
    if (verdict === null) {
      const step = fleetStep(canary, releases);
      const advances = releases.flatMap((release, one) =>
        step === null || release === null || release.share >= step.share
          ? []
          : [
              link.request(one, {
                op: 'advance-canary',
                advance: { agent, edition: version, from: release.share, why: step.why },
              }),
            ],
      );
      await Promise.allSettled(advances);
      continue;
    }
    const behind = link.all.filter((one) => (releases[one]?.state ?? verdict.to) !== verdict.to);
    await Promise.allSettled(
      behind.map((one) =>
        node.ask(
          { host: partitionHost(node.fleet.name, one) },
          { verb: 'decide', agent, edition: version, ...verdict },
        ),
      ),
    );
  }
}
