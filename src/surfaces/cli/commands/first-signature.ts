/** Lets `skein verify --checkpoint` wait for a running host that has not signed its ledger yet. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Deployment, Verification } from '../../../operations/index.ts';
import { runningLedgers } from '../../../operations/ledger/sources.ts';
import type { Surface } from '../../shared/surface.ts';

const SIGNED_WITHIN_MS = 25_000; // a running host signs a checkpoint every 10 s
const POLL_MS = 1000;

/** Repeats `verify` while a signature is due, for a limited time, and returns the last result. */
export async function verifyOnceSigned(
  deployment: Deployment,
  verify: () => Promise<Verification>,
  { stderr }: Surface,
): Promise<Verification> {
  let verified = await verify();
  const until = performance.now() + SIGNED_WITHIN_MS;
  for (
    let polls = 0;
    performance.now() < until && (await isSignatureDue(deployment, verified));
    polls += 1
  ) {
    if (polls === 0 && stderr.isTTY) {
      stderr.write('waiting for the first signature, which takes up to 10 s\n');
    }
    await sleep(POLL_MS);
    verified = await verify();
  }
  return verified;
}

async function isSignatureDue(deployment: Deployment, verified: Verification): Promise<boolean> {
  if (!verified.report.sound) return false;
  if (verified.of === 'cluster') {
    if (!verified.report.ledgers.some(({ entries, signed }) => entries > 0 && signed === 0)) {
      return false;
    }
    return (await deployment.flows()).flows.some(
      ({ name, nodes = [] }) => name === verified.fleet && nodes.length > 0,
    );
  }
  if (deployment.kind !== 'directory') return false;
  const unsigned =
    verified.of === 'directory'
      ? verified.report.ledgers.flatMap(({ name, entries, witnessed }) =>
          entries > 0 && witnessed === 0 ? [name] : [],
        )
      : verified.report.checkpoint === null
        ? [verified.of === 'run' ? `run/${verified.name}` : verified.name]
        : [];
  return (
    unsigned.length > 0 && runningLedgers(deployment.home).some((name) => unsigned.includes(name))
  );
}
