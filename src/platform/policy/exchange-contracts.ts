/**
 * Simulates a rolling upgrade to test that changed contracts are compatible. One simulated host has
 * the old versions and another the new ones. Each receives sample messages of the other version,
 * with duplicates, delays and crashes injected, and must accept them all. Nothing outside the
 * simulation is touched.
 */
import { ruleGate } from '../../core/host/index.ts';
import type { ContractChange } from '../../core/governance/index.ts';
import { idSource } from '../../core/kernel/index.ts';
import type { Actor } from '../../core/ports/index.ts';
import { type Contract, makeEnvelope, sampleDocuments } from '../../core/protocol/index.ts';
import { EPOCH, SimHost, simulate } from '../../runtime/simulation/index.ts';

const REALM = 'exchange';
const DOCUMENTS_MAX = 40; // samples per contract and version, at the boundary values of its schema
const REFUSED_MAX = 20;
/** How long faults are injected, in milliseconds of virtual time. */
const FAULT_PERIOD_MS = 60_000;

export interface ExchangeResult {
  readonly messages: number;
  /** Descriptions of the rejected messages (the first `REFUSED_MAX`) and of any other failure. */
  readonly refused: readonly string[];
}

export function exchangeContracts(
  changes: readonly ContractChange[],
  seed: string,
): ExchangeResult {
  const refused: string[] = [];
  let sent = 0;
  let accepted = 0;
  if (changes.length === 0) return { messages: 0, refused };

  const gate = ruleGate([
    { kind: 'message', name: '*', principal: '*', verdict: 'allow', reason: 'rehearsed' },
  ]);
  const result = simulate({ seed, storm: FAULT_PERIOD_MS }, (simulation) => {
    const ids = idSource('ca11e4000003', 1);
    const open = (
      host: string,
      contracts: readonly Contract[],
      sentContracts: readonly Contract[],
    ): SimHost => {
      const opened = new SimHost({
        simulation,
        realm: REALM,
        host,
        actors: [() => sinkActor(contracts)],
        table: new Map(),
        gate,
        onAcknowledged: () => void (accepted += 1),
        onRefused: ({ type, data }, { detail }) => {
          if (refused.length < REFUSED_MAX) {
            refused.push(`${type} ${JSON.stringify(data).slice(0, 200)}: ${detail}`);
          }
        },
      });
      opened.start();

      const audience = `host:${REALM}/${host}`;
      for (const contract of sentContracts) {
        for (const data of sampleDocuments(contract.schema, DOCUMENTS_MAX)) {
          sent += 1;
          const headers = {
            id: ids.next(),
            source: `agent:${REALM}/other`,
            time: simulation.now + EPOCH,
            subject: '',
            audience,
          };
          opened.send(
            makeEnvelope(contract, data, { ...headers, approvals: [`told@${gate.policy}`] }),
          );
        }
      }
      return opened;
    };

    const before = changes.map((each) => each.before ?? each.after);
    const after = changes.map((each) => each.after);
    const hosts = [open('000000000001', before, after), open('000000000002', after, before)];
    return {
      // The simulator calls `calm` when the faults end, to restart crashed hosts. It then runs
      // until `settled` is true.
      calm: () => hosts.forEach((host) => host.start()),
      settled: () => hosts.every((host) => host.idle),
      end: () => {},
    };
  });

  refused.push(...result.violations.map(({ checker, detail }) => `${checker}: ${detail}`));
  if (refused.length === 0 && accepted < sent) {
    refused.push(`${sent - accepted} of ${sent} messages were never accepted`);
  }
  return { messages: sent, refused };
}

/** An actor that accepts and stores every message of these contracts. */
function sinkActor(contracts: readonly Contract[]): Actor {
  return {
    name: 'reader',
    recordVersion: 1,
    contracts,
    load() {},
    handle(input, _, out) {
      if (input.kind === 'message') out.put('read', input.envelope.id, true);
    },
    query: () => null,
  };
}
