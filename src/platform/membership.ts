/**
 * Joins a host to its realm. This module holds the host's keys, the signed membership log and the
 * bus to its peers. The peers either share the host's state directory or connect to the same NATS
 * server.
 *
 * It also holds certificates, each of which lets this host send messages on behalf of one agent. An
 * hourly check rotates keys and renews certificates before they expire.
 */
import { join } from 'node:path';
import { catalogue } from '../core/contracts/index.ts';
import type {
  Bus,
  Clock,
  Keys,
  Membership,
  NatsPlace,
  Observed,
  Telemetry,
} from '../core/ports/index.ts';
import {
  CERTIFICATE_LIFE_MAX,
  type Contract,
  type ContractKind,
  type Crypto,
  issueCertificate,
} from '../core/protocol/index.ts';
import type { MachineBusOptions, Operator, SharedRegister } from '../runtime/embedded/index.ts';
import { MachineBus } from '../runtime/embedded/bus/machine-bus.ts';
import { PeerBus } from '../runtime/embedded/bus/peer-bus.ts';
import { openCrypto } from '../runtime/embedded/crypto/index.ts';
import { openOperator } from '../runtime/embedded/halt/operator.ts';
import { openKeys } from '../runtime/embedded/keys.ts';
import { Members } from '../runtime/embedded/members.ts';
import { SqliteRegister } from '../runtime/embedded/register.ts';
import { openHome } from './halt/halts.ts';

const RENEWAL_INTERVAL_MS = 60 * 60 * 1000;
const DEFAULT_KINDS: readonly ContractKind[] = ['intent', 'event', 'state'];

export interface MemberOptions {
  readonly realm: string;
  /** The host id: 12 hexadecimal digits. */
  readonly host: string;
  readonly home: string;
  /** The NATS server, or null to connect only to the hosts of this state directory. */
  readonly nats: string | NatsPlace | null;
  /** The directory for this host's own files. */
  readonly directory: string;
  readonly clock: Clock;
  readonly telemetry: Telemetry;
  readonly contracts: readonly Contract[];
  /** Receives the security violations that the bus detects, for the automatic halt rules. */
  readonly observe: (seen: Observed) => void;
  readonly onUndelivered: MachineBusOptions['onUndelivered'];
  /** The incarnation number of the host's store, or 0 before the store is open. */
  readonly incarnation: () => number;
}

/** A member's bus, which can also verify messages, announce certificates and close. */
type MemberBus = Bus & Membership & Pick<MachineBus, 'verify' | 'certify' | 'close'>;

/**
 * What the hosts of a realm share, on one machine or over NATS: a coordination store (`register`)
 * and a bus.
 */
interface RealmTransport {
  readonly register: SharedRegister;
  readonly openBus: (options: Omit<MachineBusOptions, 'register'>) => Promise<MemberBus>;
  /** Closes the transport's connection. */
  readonly leave: () => unknown;
}

interface AgentCertificate {
  readonly certificate: Uint8Array;
  /** The kinds of message that the certificate lets this host send for the agent. */
  readonly kinds: readonly ContractKind[];
  /** When the certificate was issued. */
  readonly since: number;
}

/** One host's membership. Create it with `Member.join`. */
export class Member {
  readonly register: SharedRegister;
  readonly members: Members;
  readonly bus: MemberBus;
  readonly #keys: Keys;
  readonly #leave: () => unknown;
  readonly #clock: Clock;
  readonly #agents: Map<string, AgentCertificate>;
  readonly #renewalTimer: NodeJS.Timeout;

  private constructor(
    parts: Pick<Member, 'register' | 'members' | 'bus'>,
    leave: () => unknown,
    keys: Keys,
    clock: Clock,
    agents: Map<string, AgentCertificate>,
  ) {
    this.#leave = leave;
    ({ register: this.register, members: this.members, bus: this.bus } = parts);
    this.#keys = keys;
    this.#clock = clock;
    this.#agents = agents;
    // A failure, such as a busy coordination store, is ignored. The next try is in an hour, well
    // before anything expires.
    this.#renewalTimer = setInterval(() => void this.tend().catch(() => {}), RENEWAL_INTERVAL_MS);
    this.#renewalTimer.unref();
  }

  /**
   * Connects to the realm, opens this host's keys, adds the host to the membership log (`members`),
   * and opens the bus. `members.ring` holds the public keys of all members.
   */
  static async join(options: MemberOptions): Promise<Member> {
    const {
      realm,
      host,
      home,
      nats,
      directory,
      clock,
      telemetry,
      contracts,
      observe,
      onUndelivered,
      incarnation,
    } = options;
    const now = (): number => clock.now();
    const { crypto } = await openCrypto();

    // `operator` is the key that signs the admission of hosts. Over NATS it is a separate realm
    // key, so that a machine with that key can join the realm without gaining the operator's other
    // rights.
    const operator =
      nats === null
        ? openHome({ home, operatorSeed: join(home, 'operator.seed') })
        : openOperator(join(home, 'realm.seed'));
    const transport =
      nats === null
        ? localTransport(home, realm)
        : await natsTransport(nats, { realm, host, operator, crypto });
    const { register } = transport;
    const members = new Members({ register, operator, crypto, now });
    const keys = openKeys({ directory, host: `host:${realm}/${host}`, ring: members.ring, crypto });

    const leave = async (): Promise<void> => {
      members.close();
      keys.close();
      register.close();
      await transport.leave();
    };

    const agents = new Map<string, AgentCertificate>();
    try {
      await members.refresh();
      await members.admit(keys.host, keys.signer(keys.host, now()));

      const knownContracts = catalogue();
      for (const contract of contracts) knownContracts.add(contract);
      const bus = await transport.openBus({
        now,
        identity: {
          realm,
          host,
          get incarnation() {
            return incarnation();
          },
          crypto,
          ring: members.ring,
          // If the server is unreachable, the new peer will retry its handshake.
          refresh: () => members.refresh()?.catch(() => {}),
          signer: (member, time) => keys.signer(member, time),
          contracts: knownContracts,
          certificates: () => [...agents.values()].map(({ certificate }) => certificate),
        },
        onUndelivered,
        onBroken: ({ reason }) =>
          telemetry.measure(`skein_bus_broken_connections_total{reason="${reason}"}`, 1),
        onBreach: (breach, source, detail) =>
          observe({ kind: 'breach', breach, scope: null, source, detail }),
      });
      return new Member({ register, members, bus }, leave, keys, clock, agents);
    } catch (error) {
      await leave();
      throw error;
    }
  }

  /**
   * Admits an agent to the realm, and announces a certificate that lets this host send the agent's
   * messages. The agent's key signs the certificate.
   */
  async speakFor(agent: string, kinds: readonly ContractKind[] = DEFAULT_KINDS): Promise<void> {
    await this.members.admit(agent, this.#keys.signer(agent, this.#clock.now()));
    this.#certify(agent, kinds);
    this.bus.certify();
  }

  /**
   * Stops renewing the certificate of an agent that has moved. The current one expires within a
   * day.
   */
  stopSpeakingFor(agent: string): void {
    this.#agents.delete(agent);
  }

  /** Rotates the keys that are due, and renews each certificate that is halfway to its expiry. */
  async tend(): Promise<void> {
    const now = this.#clock.now();
    for (const member of [this.#keys.host, ...this.#agents.keys()]) {
      const rotation = this.#keys.rotationDue(member, now) ? this.#keys.rotate(member, now) : null;
      if (rotation?.ok === true) await this.members.append(rotation.record);
    }
    const dueForRenewal = [...this.#agents].filter(
      ([, { since }]) => now >= since + CERTIFICATE_LIFE_MAX / 2,
    );
    for (const [agent, { kinds }] of dueForRenewal) this.#certify(agent, kinds);
    if (dueForRenewal.length > 0) this.bus.certify();
  }

  async close(): Promise<void> {
    clearInterval(this.#renewalTimer);
    await this.bus.close();
    await this.#leave();
  }

  #certify(agent: string, kinds: readonly ContractKind[]): void {
    const since = this.#clock.now();
    const delegation = {
      agent,
      host: this.#keys.host,
      kinds,
      from: since,
      until: since + CERTIFICATE_LIFE_MAX,
    };
    this.#agents.set(agent, {
      certificate: issueCertificate(delegation, this.#keys.signer(agent, since)),
      kinds,
      since,
    });
  }
}

function localTransport(home: string, realm: string): RealmTransport {
  const register = new SqliteRegister({ path: join(home, 'register.db'), realm });
  return {
    register,
    openBus: (options) => MachineBus.open({ ...options, register }),
    leave: () => {},
  };
}

interface HostIdentity extends Pick<MemberOptions, 'realm' | 'host'> {
  readonly operator: Operator;
  readonly crypto: Crypto;
}

async function natsTransport(
  place: string | NatsPlace,
  { operator, ...self }: HostIdentity,
): Promise<RealmTransport> {
  const { NatsClient, NatsLines, NatsRegister } = await import('../runtime/nats/index.ts');
  const client = await NatsClient.open(place);
  const { secret, publicKey: owner } = operator;
  try {
    const register = await NatsRegister.open({ ...self, client, secret, owner });
    const openBus: RealmTransport['openBus'] = async (options) =>
      new PeerBus({ ...options, lines: await NatsLines.open({ ...self, client, secret }) });
    return { register, openBus, leave: () => client.close() };
  } catch (error) {
    await client.close();
    throw error;
  }
}
