/**
 * The trading desk as a fleet. `skein up` runs the default export; `main.ts` builds its own for a
 * backtest.
 */
import { readFileSync } from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { fleet, type FleetDefinition } from 'skein/fleet';
import { type Archive, compliance } from './agents/compliance.ts';
import { execution } from './agents/execution.ts';
import { hedger, Hedging } from './agents/hedger.ts';
import { housekeeping } from './agents/housekeeping.ts';
import { marketData } from './agents/market-data.ts';
import { optimizer } from './agents/optimizer.ts';
import { orderRouter } from './agents/order.ts';
import { policyGuard } from './agents/policy-guard.ts';
import { portfolio } from './agents/portfolio.ts';
import { reporter } from './agents/reporter.ts';
import { risk } from './agents/risk.ts';
import { SelloffExit, signal } from './agents/signal.ts';
import { Execution, Route, Session, Valuation } from './contracts.ts';
import { PaperVenue } from './paper-venue.ts';
import type { Venue } from './venue.ts';

export interface DeskOptions {
  readonly venue: Venue;
  readonly archive: Archive;
  readonly seed: string;
  /** The weight β of variance in the portfolio's utility. Default: 1. */
  readonly riskAversion?: number;
  /** Leaves out the rule that waits for a person. */
  readonly unattended?: boolean;
  /** Kafka brokers, as `host:port`, from whose topic `prices` the desk takes its sessions. */
  readonly brokers?: readonly string[] | undefined;
}

/** A gated contract needs a permit. The policy can only take away from it. */
export const GATED_RULES = [{ kind: 'message', name: Route.type }] as const;

export const DEFAULT_SEED = 'a quiet day';

export function tradingDesk({
  venue,
  archive,
  seed,
  riskAversion = 1,
  unattended = false,
  brokers,
}: DeskOptions): FleetDefinition {
  const rules = unattended ? ['limits'] : ['limits', 'approval'];
  const policy = rules
    .map((name) => readFileSync(new URL(`policy/${name}.cedar`, import.meta.url), 'utf8'))
    .join('\n');
  return fleet({
    name: 'desk',
    agents: [
      marketData,
      signal,
      portfolio({ alpha: 1, beta: riskAversion, gamma: 1 }),
      optimizer,
      risk,
      policyGuard,
      orderRouter(seed),
      execution(venue),
      hedger,
      compliance(archive),
      reporter,
      housekeeping(venue),
    ],
    sources:
      brokers === undefined ? [] : [{ contract: Session, kafka: { brokers }, topic: 'prices' }],
    outputs: [Execution, Valuation],
    policy,
    rules: GATED_RULES,
    flags: [SelloffExit, Hedging],
    slo: { p95: 60_000, until: Valuation },
    keepOutputs: 1_000_000,
  });
}

export function fileArchive(path: string): Archive {
  return (executed) => appendFile(path, `${JSON.stringify(executed)}\n`);
}

export default tradingDesk({
  venue: new PaperVenue('venue.jsonl', DEFAULT_SEED),
  archive: fileArchive('archive.jsonl'),
  seed: DEFAULT_SEED,
  brokers: process.env['DESK_KAFKA']?.split(','),
});
