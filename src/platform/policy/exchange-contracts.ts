/**
 * A rehearsal of two editions of contracts in one fleet, as during an upgrade: a simulated host that speaks the old one and one that
 * speaks the new one are told documents of each other's edition, while messages come twice and late and the hosts crash. Every
 * document has to be taken. Touches nothing real.
 */
import { ruleGate } from '../../core/host/index.ts';
import type { ContractChange } from '../../core/governance/index.ts';
import { idSource } from '../../core/kernel/index.ts';
import type { Room } from '../../core/ports/index.ts';
import { type Contract, makeEnvelope, sampleDocuments } from '../../core/protocol/index.ts';
import { EPOCH, SimHost, simulate } from '../../runtime/simulation/index.ts';

const REALM = 'exchange';
const DOCUMENTS_MAX = 40; // of each contract and edition: at every border of its schema
const REFUSED_MAX = 20;
const STORM = 60_000;

export interface Exchanged {
  readonly messages: number;
  /** In words; the first ones. */
  readonly refused: readonly string[];
}

export function exchangeContracts(changes: readonly ContractChange[], seed: string): Exchanged {
  const refused: string[] = [];
  let [told, taken] = [0, 0];
  if (changes.length === 0) return { messages: 0, refused };
  const gate = ruleGate([{ kind: 'message', name: '*', principal: '*', verdict: 'allow', reason: 'rehearsed' }]);
  const result = simulate({ seed, storm: STORM }, (simulation) => {
    const ids = idSource('ca11e4000003', 1);
    const open = (host: string, contracts: readonly Contract[], says: readonly Contract[]): SimHost => {
      const opened = new SimHost({
        simulation,
        realm: REALM,
        host,
        rooms: [() => reader(contracts)],
        table: new Map(),
        gate,
        onAcknowledged: () => void (taken += 1),
        onRefused: ({ type, data }, { detail }) => {
          if (refused.length < REFUSED_MAX) refused.push(`${type} ${JSON.stringify(data).slice(0, 200)}: ${detail}`);
        },
      });
      opened.start();
      const audience = `host:${REALM}/${host}`;
      for (const contract of says)
        for (const data of sampleDocuments(contract.schema, DOCUMENTS_MAX)) {
          told += 1;
          const spoken = { id: ids.next(), source: `agent:${REALM}/other`, time: simulation.now + EPOCH, subject: '', audience };
          opened.send(makeEnvelope(contract, data, { ...spoken, approvals: [`told@${gate.policy}`] }));
        }
      return opened;
    };
    const [before, after] = [changes.map((each) => each.before ?? each.after), changes.map((each) => each.after)];
    const hosts = [open('000000000001', before, after), open('000000000002', after, before)];
    return {
      calm: () => hosts.forEach((host) => host.start()),
      settled: () => hosts.every((host) => host.idle),
      end: () => {},
    };
  });
  refused.push(...result.violations.map(({ checker, detail }) => `${checker}: ${detail}`));
  if (refused.length === 0 && taken < told) refused.push(`${told - taken} of ${told} messages were never accepted`);
  return { messages: told, refused };
}

/** Takes what it is told. */
function reader(contracts: readonly Contract[]): Room {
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
