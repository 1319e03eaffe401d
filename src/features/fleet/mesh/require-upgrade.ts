/**
 * Refuses, during a rolling upgrade, the requests to the mesh that a node with a lower format
 * number would silently ignore.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import type { ActRequest } from './core/index.ts';
import type { NodeInfo } from '../cluster/types.ts';
import type { MeshRequest } from './requests.ts';

const NEW_ACT_OPTIONS = ['conflictMax', 'transitMax', 'weight'] as const;

export async function requireUpgrade(
  request: MeshRequest,
  nodes: readonly NodeInfo[],
): Promise<void> {
  const feature = findNewFeature(request);
  if (feature === undefined) return;

  const { findEarlierNode } = await import('../cluster/format.ts');
  const earlier = findEarlierNode(nodes);
  if (earlier === undefined) return;
  throw new SkeinError(
    'unavailable',
    `the node ${earlier.name} would ignore ${feature}: upgrade Skein on every node first`,
  );
}

export function findNewActOption(request: Partial<ActRequest>): string | undefined {
  return NEW_ACT_OPTIONS.find((name) => request[name] !== undefined);
}

/**
 * Ending an exclusion or removing stored hours needs no upgrade, because an earlier node already
 * behaves that way.
 */
function findNewFeature(request: MeshRequest): string | undefined {
  if (request.do === 'act') {
    const option = findNewActOption(request.request);
    return option && `the option ${option}`;
  }
  if (request.do !== 'routing') return undefined;

  const { routing } = request;
  if (routing.change === 'exclude') return 'the exclusion';
  if (routing.change === 'calibrate') return 'the calibration';
  return routing.change === 'on-call' && routing.onCall !== null ? 'the on-call hours' : undefined;
}
