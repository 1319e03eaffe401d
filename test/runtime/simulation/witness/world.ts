/**
 * Five hosts that write their ledgers and witness each other's, under faults of network, disk and process. One of them may be false:
 * it shows half of its peers another history, or it comes back from an old copy of its disk. Judged at the end: every honest
 * host holds evidence against the false one, none against an honest one, and the honest ones are countersigned to their end.
 */
import { ledger } from '../../../../src/contracts/index.ts';
import { WitnessRoom, type WitnessView } from '../../../../src/governance/index.ts';
import { base64, type Json, sha256, utf8 } from '../../../../src/kernel/index.ts';
import type { Effects, LedgerEntry, Room, RoomInput } from '../../../../src/ports/index.ts';
import { checkpointText, ledgerNodes, type NoteSigner, parseNote, signNote } from '../../../../src/protocol/index.ts';
import {
  type ActivityStep,
  type Scenario,
  type SimActivity,
  simCrypto,
  SimHost,
  SimNetwork,
  type SimPorts,
  simulate,
  type Simulation,
  type SimulationResult,
} from '../../../../src/runtime/simulation/index.ts';
import { consistencyPath, MerkleRange, merkleLeaf, merkleRoot } from '../../../../src/structures/index.ts';

/** cut: an old copy of the disk. forked: one entry differs for some peers. careful: the same, and it never signs two logs of one length. */
export type Falsehood = 'none' | 'cut' | 'forked' | 'careful';

const REALM = 'fleet';
const COUNT = 5;
const FALSE = 3;
const WRITES_EVERY = 2500;
const STORM = 180_000;

export function runWitnesses(seed: string, falsehood: Falsehood): SimulationResult {
  const faults = {
    crash: 0.0005,
    crashesMax: 4,
    torn: 0,
    flip: 0,
    drop: 0.05,
    duplicate: 0.05,
    reorder: 0.1,
    wakeDelayMax: 500,
    turnDelayMax: 5,
  };
  const options = { seed, faults, storm: STORM, quiet: 600_000, afterglow: 1000 };
  return simulate(options, (simulation) => new Witnesses(simulation, falsehood));
}

/** Something to be written down every few seconds. */
class Diary implements Room {
  readonly name = 'diary';
  readonly recordVersion = 1;
  readonly contracts = [];

  load(_records: unknown, now: number, out: Effects): void {
    out.timer('write', now + WRITES_EVERY);
  }
  handle(_input: RoomInput, { now, host }: { now: number; host: string }, out: Effects): void {
    out.audit({ kind: 'decision', body: { host, now } });
    out.timer('write', now + WRITES_EVERY);
  }
  query(): null {
    return null;
  }
}

class Witnesses implements Scenario {
  readonly #simulation: Simulation;
  readonly #falsehood: Falsehood;
  readonly #hosts: SimHost[];
  readonly #rooms: WitnessRoom[] = [];
  readonly #signers: readonly NoteSigner[];
  /** Sizes of the ledgers when the storm ended. */
  #due: readonly number[] = [];
  /** How much of the false one's ledger somebody had countersigned when its disk was cut, and what was left. */
  #lost = 0;

  constructor(simulation: Simulation, falsehood: Falsehood) {
    this.#simulation = simulation;
    this.#falsehood = falsehood;
    const { timeline } = simulation;
    const network = new SimNetwork({ timeline, random: simulation.random.stream('network'), faults: () => simulation.faults });
    const names = Array.from({ length: COUNT }, (_, n) => n.toString(16).padStart(12, '0'));
    const addresses = names.map((name) => `host:${REALM}/${name}`);
    this.#signers = names.map((name) => signerOf(`skein/${REALM}/${name}`));
    this.#hosts = names.map((host, me) => {
      const witness = { ...signerOf(`witness/${host}`), witness: true as const };
      const make = (): Room =>
        (this.#rooms[me] = new WitnessRoom({
          peers: addresses.filter((_, n) => n !== me),
          keys: this.#signers,
          origin: this.#signers[me]!.name,
          witness,
          verify: (key, bytes, tag) => simCrypto.verify(key, bytes, tag),
          hash: sha256,
        }));
      const table = new Map<string, SimActivity>([[ledger.CHECKPOINT_ACTIVITY, this.#checkpoints(me)]]);
      return new SimHost({
        simulation,
        realm: REALM,
        host,
        rooms: [() => new Diary(), make],
        table,
        bus: network.port(addresses[me]!),
        tamper: (ports) => (me === FALSE && isForked(falsehood) ? this.#twoFaced(ports, addresses.slice(0, 2)) : ports),
      });
    });
    for (const host of this.#hosts) host.start();
    if (falsehood === 'cut') timeline.at(STORM / 2, () => this.#cut());
  }

  calm(): void {
    for (const host of this.#hosts) host.start();
    this.#due = this.#hosts.map(({ store }) => store.entries().length);
  }

  settled(): boolean {
    return this.#due.length > 0 && this.#honest().every((me) => this.#isDone(me));
  }

  end(): void {
    for (const me of this.#honest()) {
      for (const { origin, split } of this.#view(me).logs) {
        if (split !== null && (origin !== this.#signers[FALSE]!.name || this.#falsehood === 'none'))
          this.#simulation.violation('accused', `host ${me} accuses ${origin}: ${split.detail}`);
      }
      const entries = this.#hosts[me]!.store.entries();
      if (this.#found() && !entries.some(({ body }) => body !== null && Buffer.from(body).includes('"first"')))
        this.#simulation.violation('evidence', `the ledger of host ${me} holds no evidence`);
    }
  }

  #honest(): readonly number[] {
    return this.#hosts.flatMap((_, n) => (n === FALSE && this.#falsehood !== 'none' ? [] : [n]));
  }

  /** It is known what the false one did, and everybody honest has countersigned what this one had when the storm ended. */
  #isDone(me: number): boolean {
    const { logs, countersigned } = this.#view(me);
    const falseOne = logs.find(({ origin }) => origin === this.#signers[FALSE]!.name);
    if (this.#found() && falseOne?.split == null) return false;
    return this.#honest().every((peer) => {
      const seen = countersigned.find((one) => one.peer.endsWith(peer.toString(16).padStart(12, '0')));
      return peer === me || (seen?.size ?? 0) >= this.#due[me]!;
    });
  }

  /** Whether there is something to be found. */
  #found(): boolean {
    return isForked(this.#falsehood) || this.#lost > 0;
  }

  #view(host: number): WitnessView {
    return this.#rooms[host]!.query();
  }

  /** Its disk is gone, and somebody puts back the copy of a minute ago. */
  #cut(): void {
    const host = this.#hosts[FALSE]!;
    const seen = Math.max(...this.#view(FALSE).countersigned.map(({ size }) => size), 0);
    host.crash('node-loss');
    this.#lost = Math.max(0, seen - host.store.entries().length);
  }

  #checkpoints(me: number): SimActivity<ledger.CheckpointWish, Json> {
    const made = (wish: ledger.CheckpointWish): ledger.CheckpointMade => this.#state(me, this.#hosts[me]!.store.entries(), wish);
    return {
      orphan: false,
      // oxlint-disable-next-line require-yield -- it is one step
      *run(wish): Generator<ActivityStep, { status: 'done'; value: Json }, void> {
        return { status: 'done', value: made(wish) as unknown as Json };
      },
    };
  }

  #state(me: number, entries: readonly LedgerEntry[], { from, at }: ledger.CheckpointWish): ledger.CheckpointMade {
    const nodes = ledgerNodes((index) => entries[index]!);
    const size = entries.length;
    const signer = this.#signers[me]!;
    const text = checkpointText({ origin: signer.name, size, root: merkleRoot(size, nodes, sha256), at });
    const proofs = from
      .filter((before) => before > 0 && before < size)
      .map((before) => ({ before, path: consistencyPath(before, size, nodes, sha256).map(base64) }));
    return { checkpoint: signNote(text, signer, sha256), proofs };
  }

  /** What goes to these peers is about another log: its fifth entry says something else. */
  #twoFaced(ports: SimPorts, fooled: readonly string[]): SimPorts {
    const { bus } = ports;
    const send: typeof bus.send = (envelope) => {
      if (envelope.type !== ledger.Checkpoint.type || !fooled.includes(envelope.audience)) return bus.send(envelope);
      const data = envelope.data as ledger.Stated;
      const careful = this.#falsehood === 'careful' ? 1 : 0;
      const entries = this.#hosts[FALSE]!.store.entries();
      const wish = { from: data.proofs.map(({ before }) => before), at: parseNote(data.checkpoint)!.checkpoint.at! - careful };
      bus.send({
        ...envelope,
        data: { ...data, ...this.#state(FALSE, forked(entries.slice(0, entries.length - careful)), wish) },
      });
    };
    return { ...ports, bus: { ...bus, send } };
  }
}

function isForked(falsehood: Falsehood): boolean {
  return falsehood === 'forked' || falsehood === 'careful';
}

function forked(entries: readonly LedgerEntry[]): readonly LedgerEntry[] {
  const range = new MerkleRange(sha256);
  return entries.map((entry, index) => {
    const leaf = index === 4 ? merkleLeaf(utf8('another one'), sha256) : entry.leaf;
    return { ...entry, leaf, nodes: Buffer.concat(range.append(leaf)) };
  });
}

function signerOf(name: string): NoteSigner {
  const { publicKey, secretKey } = simCrypto.keyPair(sha256(utf8(name)));
  return { name, publicKey, sign: (bytes) => simCrypto.sign(secretKey, bytes) };
}
