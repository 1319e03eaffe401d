/** Where and whom `--kill SEED` strikes. */
import type { Node } from './cluster.ts';

const ROOT = /now the root of the mesh/;
const FIRST_PARTITION = /"change":"(acquired|released)".*"host":"[^"]*on-call"/;

/**
 * Each point, with the log line that shows which node has the work. At the others, it is the node
 * that made the diagnosis.
 */
const POINTS = {
  alert: FIRST_PARTITION,
  diagnosis: null,
  poll: null,
  prepare: ROOT,
  commit: ROOT,
  coding: /"event":"paused".*"agent":"coder"/,
  approval: null,
  approved: null,
  release: null,
  remembered: null,
};

export type Point = keyof typeof POINTS;
export const KILL_POINTS: readonly string[] = Object.keys(POINTS);

/**
 * The seed's last digit is the point. Seeds below 10 choose the node that has the work, and each
 * further ten the next node.
 */
export function chooseVictim(
  seed: number,
  point: Point,
  nodes: readonly Node[],
  diagnosedIn: string,
): Node | undefined {
  if (KILL_POINTS[seed % KILL_POINTS.length] !== point) return undefined;
  const sign = POINTS[point];
  const busy = nodes.findIndex(({ lines, directory }) =>
    sign === null
      ? diagnosedIn.startsWith(directory)
      : lines.findLast((line) => sign.test(line))?.includes('"released"') === false,
  );
  if (busy === -1) throw new Error(`no node has the work at "${point}"`);
  return nodes[(busy + Math.floor(seed / KILL_POINTS.length)) % nodes.length];
}
