/**
 * Moves the idempotency key and the chosen id of an end user's input into that user's namespace.
 * Every input passes here, in the process that stores it. Senders do not know of namespaces, and
 * route an input by its key and id as they were given.
 *
 * The key and id as given are the *common* address. A repeat keeps it if the message there is the
 * same user's, as when that was sent before its contract named a user.
 */
import { flow as contracts } from '../../../../core/contracts/index.ts';
import { type Id, InvalidDataError, type Json } from '../../../../core/kernel/index.ts';
import {
  type Contract,
  type Envelope,
  messageIdentityKey,
  scopeKey,
} from '../../../../core/protocol/index.ts';
import { askHostActor } from '../../../../platform/ask.ts';
import { ownsCommonAddress } from '../../../../migrations/features/fleet/engine/unscoped-messages.ts';
import { hasExpired } from './chosen-ids.ts';
import { isReceiptForOther, namedUser, receiptAnswer, threadMode } from '../core/index.ts';
import { findHistoryField } from '../core/threads.ts';
import type { Input } from './input.ts';
import type { MessageAccess, MessagePart } from './message-access.ts';
import { readParts } from './message-parts.ts';
import type { FlowPort } from '../port.ts';
import { askFlow } from '../ask.ts';
import { latestId, nextId } from './reused-ids.ts';
import { deriveMessageId } from './send-options.ts';

export interface Address extends Pick<Input, 'id' | 'idempotencyKey'> {
  /** For an input with a chosen id: the parts of the message that already has `id`. */
  readonly parts: readonly MessagePart[] | null;
}

/**
 * Chooses the address once the data is in its stored form, from which the checksum of a receipt is
 * computed.
 */
export type ChooseAddress = (stored: Json) => Address;

export class UserAddresses {
  readonly #port: FlowPort;
  readonly #hostAddress: string;
  /** Reads a message in any partition. Null if the flow has no chats. */
  readonly #findParts: MessageAccess['parts'] | null;

  constructor(port: FlowPort, hostAddress: string, findParts: MessageAccess['parts'] | null) {
    this.#findParts = findParts;
    this.#port = port;
    this.#hostAddress = hostAddress;
  }

  /**
   * The idempotency key of a user's signal to the message `id`. `key` includes that id, so it is
   * already the user's own if the message is.
   */
  async signalKey(
    id: string,
    key: string,
    user: string,
    name: string,
    stored: Json,
  ): Promise<string> {
    if ((await readParts(this.#port, id, user)).length > 0) return key;
    const scoped = scopeKey(key, user);
    const common = await this.#receipt(contracts.SignalIntent, key);
    return common === null || isReceiptForOther(common, name, stored) ? scoped : key;
  }

  /** Looks up what has the id or the key of an input of `user`. */
  async lookUp(contract: Contract, input: Input, user: string): Promise<ChooseAddress> {
    const port = this.#port;
    const name = input.options?.name;
    const common = { id: input.id, idempotencyKey: scopeKey(input.idempotencyKey, undefined) };

    let { id } = input;
    if (name !== undefined && input.isIdCommon !== true) {
      const partition = Number.parseInt(input.id.slice(-2), 16);
      id = deriveMessageId(name, partition, user);
    }
    if (name !== undefined && this.#findParts !== null) {
      id = await this.#avoidTurns(contract, id, user, this.#findParts);
    }
    const scoped = { id, idempotencyKey: scopeKey(input.idempotencyKey, user) };

    const [commonReceipt, commonParts, scopedParts] = await Promise.all([
      this.#receipt(contract, common.idempotencyKey),
      name === undefined ? null : readParts(port, common.id),
      name === undefined ? null : readParts(port, scoped.id),
    ]);
    const hasCommonId = commonParts !== null && commonParts.length > 0;
    const ownsKey =
      commonReceipt !== null &&
      (await ownsCommonAddress(port, readParts, receiptAnswer(commonReceipt), user));
    const ownsId = hasCommonId && (await ownsCommonAddress(port, readParts, common.id, user));

    return (stored) => {
      // Equal data has the same user, also if the first message was stored before its contract
      // named one.
      const isRepeat = (receipt: string): boolean =>
        namedUser(contract, input.value) !== undefined &&
        receipt.includes(' ') &&
        !isReceiptForOther(receipt, input.type, stored);
      const keepsKey = commonReceipt !== null && (ownsKey || isRepeat(commonReceipt));
      const keepsId =
        hasCommonId &&
        !hasExpired(commonParts) &&
        (ownsId || commonParts.some(({ checksum }) => isRepeat(`${common.id} ${checksum}`)));

      const { idempotencyKey } = keepsKey ? common : scoped;
      if (keepsId) return { idempotencyKey, id: common.id, parts: commonParts };
      return { idempotencyKey, id: scoped.id, parts: scopedParts };
    };
  }

  /** The id of the message that holds a chosen id, or else one that no stored turn has. */
  async #avoidTurns(
    contract: Contract,
    derived: Id,
    user: string,
    findParts: MessageAccess['parts'],
  ): Promise<Id> {
    const latest = await latestId(this.#port, derived, user);
    if (latest === undefined) return derived;
    const parts = await readParts(this.#port, latest);
    if (parts.length > 0 && !hasExpired(parts)) return latest;
    const mayBeTurn =
      threadMode(contract) !== undefined || hasExpired(await findParts(latest, user));
    return mayBeTurn ? nextId(derived, latest) : latest;
  }

  /**
   * The receipt that a message with this key would get as a duplicate, or null. An open message
   * outlives the host's key.
   */
  async #receipt(contract: Contract, idempotencyKey: string): Promise<string | null> {
    const { type } = contract.durability === 'durable' ? contract : contracts.TakeAnyIntent;
    const envelope = {
      type,
      source: this.#hostAddress,
      audience: this.#hostAddress,
      idempotencyKey,
    } as Envelope;
    const key = messageIdentityKey({ idempotencyField: null }, envelope);

    const [answer, open] = await Promise.all([
      askHostActor(this.#port, { kind: 'reply', key }),
      askFlow(this.#port, { ask: 'receipt', key }),
    ]);
    const receipt: unknown = JSON.parse(answer.reply ?? 'null');
    return typeof receipt === 'string' ? receipt : open;
  }
}

/**
 * The user whose namespace an input is in. An anonymous user has none, so that a repeat is
 * recognised.
 */
export function userOfInput(contract: Contract, { value, options }: Input): string | undefined {
  return namedUser(contract, value) ?? options?.user;
}

/**
 * Throws if the data names another user than `user`, a `userKey`, or would write the earlier turns
 * of a chat.
 */
export function requireUser(contract: Contract, data: unknown, user: string | undefined): void {
  if ((namedUser(contract, data) ?? user) !== user) {
    throw new InvalidDataError(
      `${contract.type} was not sent: its field "${contract.user}" names another user than its sender`,
    );
  }
  const field = findHistoryField(contract, data);
  if (field !== undefined) {
    throw new InvalidDataError(
      `${contract.type} was not sent: a user cannot set its field "${field}", so leave that out`,
    );
  }
}
