/**
 * Control messages that the two ends of a socket bus connection exchange alongside the
 * application's messages: subscriptions, acknowledgements, flow control, certificates and
 * signatures. They are never forwarded.
 */
import type { Id, Millis, Priority } from '../../../core/kernel/index.ts';
import {
  type Contract,
  defineContract,
  type Envelope,
  makeEnvelope,
  Type,
} from '../../../core/protocol/index.ts';

/**
 * The contract of a control message. `do` is its kind, which determines the meaning of the other
 * fields:
 * - `attach`, `detach`: an address starts or stops receiving.
 * - `join`, `leave`: an address enters or leaves a group (all members get each message) or a pool
 *   (one member gets it).
 * - `to`: names the recipient of the messages that follow.
 * - `got`: acknowledges frames, the batches in which messages travel.
 * - `taken`, `back`, `resume`: a receiver has consumed messages, hands pool messages back, or is
 *   ready for more.
 * - `pressed`: backpressure on an address starts or ends.
 * - `undelivered`: returns an `envelope` with the `refusal` that explains why it was not delivered.
 * - `certificate`, `signed`: carry an agent's certificate, or the author's signature of the next
 *   message.
 *
 * A lane is the queue of one of the four priorities.
 */
export const LinkContract: Contract = defineContract(
  'bus.intent.link.v1',
  Type.Object({
    do: Type.Enum([
      'attach',
      'detach',
      'join',
      'leave',
      'to',
      'got',
      'taken',
      'back',
      'resume',
      'pressed',
      'undelivered',
      'certificate',
      'signed',
    ]),
    /** The address concerned. For `signed`, the id of the message that follows. */
    address: Type.String(),
    /**
     * For `join` and `leave`, the group or pool. For `certificate` and `signed`, the bytes in
     * base64. For `taken`, the id of the first message consumed, or empty to count from the head of
     * the lane.
     */
    other: Type.String(),
    /**
     * The meaning depends on the kind:
     * - `got`: the number of the last frame received.
     * - `taken`: how many messages the receiver consumed, per lane.
     * - `back`: how many pool messages the receiver hands back, per lane.
     * - `to`: [1] if the recipient is in pull mode, where each delivery needs a `resume`, and
     *   otherwise [].
     * - `pressed`: [1] when backpressure for the address starts, [] when it ends.
     */
    counts: Type.Array(Type.Integer({ minimum: 0 }), { maxItems: 4 }),
    refusal: Type.Unknown(),
    envelope: Type.Unknown(),
  }),
  { durability: 'ephemeral', journal: 'none' },
);
export interface ControlMessage {
  readonly do:
    | 'attach'
    | 'detach'
    | 'join'
    | 'leave'
    | 'to'
    | 'got'
    | 'taken'
    | 'back'
    | 'resume'
    | 'pressed'
    | 'undelivered'
    | 'certificate'
    | 'signed';
  readonly address: string;
  readonly other: string;
  readonly counts: readonly number[];
  readonly refusal: unknown;
  readonly envelope: unknown;
}

const NO_ID = '0'.repeat(32) as Id;

export function controlEnvelope(
  fields: Partial<ControlMessage> & Pick<ControlMessage, 'do'>,
  now: Millis,
  priority: Priority = 0,
): Envelope {
  const data = { address: '', other: '', counts: [], refusal: null, envelope: null, ...fields };
  const metadata = {
    id: NO_ID,
    source: 'host:link',
    time: now,
    subject: '',
    audience: 'host:link',
    priority,
  };
  return makeEnvelope(LinkContract, data, metadata);
}

export function parseControlMessage(envelope: Envelope): ControlMessage | null {
  if (envelope.type !== LinkContract.type) return null;
  return LinkContract.check(envelope.data) ? (envelope.data as ControlMessage) : null;
}

export const isMessage = (envelope: Envelope): boolean => envelope.type !== LinkContract.type;

export const isCertificate = (envelope: Envelope): boolean =>
  parseControlMessage(envelope)?.do === 'certificate';

/**
 * Whether a frame with these envelopes needs a prompt acknowledgement. A frame of acknowledgements
 * alone does not.
 */
export function needsAck(envelopes: readonly Envelope[]): boolean {
  return envelopes.some((envelope) => parseControlMessage(envelope)?.do !== 'got');
}
