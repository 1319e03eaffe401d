/**
 * Registers function members, and joins a `FunctionRelay` for each while this node is the root of
 * the mesh. A registration is an enrolment in the key registry, so it is stored, restored,
 * quarantined and revoked like that of a key.
 */
import { type Duplex, duplexPair } from 'node:stream';
import { errorMessage, InvalidOptionError, SkeinError } from '../../../../core/kernel/index.ts';
import { isLoopback } from '../../../../runtime/embedded/http-guard.ts';
import type { Sector } from '../sector.ts';
import { FunctionCaller } from './function-calls.ts';
import { FunctionRelay, type RelayHost } from './function-relay.ts';
import { FunctionRequests } from './function-requests.ts';
import { writeLine } from './lines.ts';
import type { MemberSocket, Relayed } from './member-connection.ts';
import {
  DECLARATION_CHARS_MAX,
  type JoinLine,
  nameTakenMessage,
  parseClientLine,
  reservedAmong,
} from './member-lines.ts';
import type { RemoteMembers } from './remote-members.ts';

const DESCRIBE_MS = 20_000;

type AcceptingSector = Sector & { accept(socket: MemberSocket, relayed: Relayed): void };

export class FunctionMembers implements RelayHost {
  readonly sector: AcceptingSector;
  readonly caller: FunctionCaller;
  readonly requests: FunctionRequests = new FunctionRequests();
  openRuns = 0;
  readonly noteLease: RelayHost['noteLease'];
  readonly #relays = new Map<
    string,
    { readonly enrolment: string; readonly socket: Duplex; readonly joined: Promise<void> }
  >();
  #isRoot = false;

  constructor(sector: AcceptingSector, remote: RemoteMembers) {
    this.sector = sector;
    this.caller = new FunctionCaller(sector.keys.sector.fleet);
    this.noteLease = (leaseMs) => remote.noteLease(leaseMs);
    sector.keys.registry.onChange((names) => {
      for (const name of names) this.#update(name);
    });
  }

  setRoot(isRoot: boolean): void {
    if (isRoot === this.#isRoot) return;
    this.#isRoot = isRoot;
    for (const name of this.sector.keys.registry.state.names.keys()) this.#update(name);
  }

  async joined(): Promise<void> {
    await Promise.all([...this.#relays.values()].map(({ joined }) => joined));
  }

  /** Asks the function what it handles, and stores that. */
  async register(name: string, address: string): Promise<void> {
    const { keys, guard, agents, clock } = this.sector;
    const url = acceptUrl(address);
    const refusal = (code: 'denied' | 'conflict', reason: string): Error =>
      new SkeinError(code, `${name} was not registered: ${reason}`);
    await keys.registry.refresh();
    const isNew = keys.registry.state.enrolmentOf(name)?.endpoint === undefined;
    if (
      reservedAmong([name], agents).length > 0 ||
      (isNew && (await keys.findConnected([name])).length > 0)
    ) {
      throw refusal('conflict', nameTakenMessage([name]));
    }
    const halt = guard.createVeto(null)(name);
    if (halt !== null) throw refusal('denied', halt);
    const sentAt = clock();
    const { line } = await this.caller
      .call(name, url, { type: 'describe' }, AbortSignal.timeout(DESCRIBE_MS))
      .catch((error: unknown) => {
        throw new InvalidOptionError(`${name} was not registered: ${errorMessage(error)}`);
      });
    const text = JSON.stringify({ ...line, members: [name] });
    if (text.length > DECLARATION_CHARS_MAX) {
      throw new InvalidOptionError(
        `${name} was not registered: its contracts and labels exceed ${DECLARATION_CHARS_MAX} characters`,
      );
    }
    const {
      actions = [],
      offers = [],
      labels = {},
      results = [],
      idempotent = false,
    } = parseClientLine(text) as JoinLine;
    const endpoint = { url, results, idempotent, roundTripMs: Math.ceil(clock() - sentAt) };
    await keys.registry.registerFunction(name, { actions, offers, labels, endpoint });
    await this.#relays.get(name)?.joined;
  }

  /**
   * Opens, replaces or closes the relay of a name. A revocation closes it as it does any
   * connection.
   */
  #update(name: string): void {
    const { state } = this.sector.keys.registry;
    const { key = '', enrolment = '' } = state.names.get(name) ?? {};
    const declared = this.#isRoot && !state.ended.has(key) ? state.enrolmentOf(name) : undefined;
    const before = this.#relays.get(name);
    if (declared !== undefined && before?.enrolment === enrolment) return;
    before?.socket.destroy();
    this.#relays.delete(name);
    if (declared?.endpoint === undefined) return;
    const { actions, offers, labels, endpoint } = declared;
    const [socket, client] = duplexPair();
    socket.once('close', () => client.destroy());
    const peer = new FunctionRelay(this, name, endpoint, client);
    this.#relays.set(name, { enrolment, socket, joined: peer.joined });
    this.sector.accept(Object.assign(socket, { destroySoon: () => void socket.destroy() }), {
      key,
      peer,
    });
    const { results, idempotent } = endpoint;
    writeLine(client, {
      type: 'join',
      members: [name],
      actions,
      offers,
      labels,
      results,
      idempotent,
    });
  }
}

/**
 * TLS is what authenticates the replies. A login or a query is refused because the URL goes into
 * the ledger.
 */
function acceptUrl(address: string): string {
  const url = URL.parse(address);
  const isSecure =
    url?.protocol === 'https:' || (url?.protocol === 'http:' && isLoopback(url.hostname));
  if (isSecure && url.href === url.origin + url.pathname && url.href.length <= 2_048) {
    return url.href;
  }
  throw new InvalidOptionError(
    'register: the URL must be https, or http on this machine, with no login or query and at most 2,048 characters',
  );
}
