/** Signs and sends one request to a function member, and validates the reply. */
import { createHmac, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';
import { parseExactJson } from '../../../../core/kernel/exact-json.ts';
import {
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRules,
} from '../../../../core/kernel/index.ts';
import type { Spend } from '../../engine/core/index.ts';
import { request } from '../../external/endpoint.ts';
import {
  ERROR_HEADER,
  type FunctionCall,
  type FunctionReply,
  REQUEST_PREFIX,
  SIGNATURE_HEADER,
} from '../../remote/function-wire.ts';

const SECRET_CHARS_MIN = 32;
/** What precedes the seed in an Ed25519 private key (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');
const REPLY_TYPES: Readonly<Record<FunctionCall['type'], readonly string[]>> = {
  describe: ['join'],
  prepare: ['prepared', 'failed'],
  commit: ['committed', 'failed', 'missed'],
  abort: ['aborted', 'failed'],
  ask: ['answer'],
};
const AMOUNT_MAX = 1e15;
/** A `FunctionSpend`. */
const SPEND_LINE = /^\[(\d{1,16}), ?(\d[\d.eE+-]{0,30})\]\r?\n/;
const SPEND_LINE_CHARS_MAX = 64;
const anAmount = is.required(is.number(0, AMOUNT_MAX));
const REPLY_RULES: OptionRules<FunctionReply> = {
  line: is.required(is.object),
  prepared: is.anything,
  receivedAt: anAmount,
  repliedAt: anAmount,
};

export class FunctionCaller {
  readonly #fleet: string;
  #privateKey: KeyObject | undefined;

  constructor(fleet: string) {
    this.#fleet = fleet;
  }

  publicKey(): string {
    return Buffer.from(
      createPublicKey(this.#key()).export({ format: 'jwk' }).x!,
      'base64url',
    ).toString('base64');
  }

  async call(
    member: string,
    url: string,
    call: FunctionCall,
    signal: AbortSignal,
    onSpend: (spend: Required<Spend>) => void = () => {},
  ): Promise<FunctionReply> {
    const body = JSON.stringify({ ...call, member, sentAt: Date.now() });
    const signature = sign(null, Buffer.from(REQUEST_PREFIX + body), this.#key()).toString(
      'base64',
    );
    const headers = { 'content-type': 'application/json', [SIGNATURE_HEADER]: signature };
    const spending = new SpendReader(onSpend);
    const { response, body: text } = await request(
      new URL(url),
      { method: 'POST', headers, body, signal },
      (chunk, { ok }) => {
        if (ok) spending.read(chunk);
      },
    );
    // No error quotes the body, because the URL may be that of another service, which the operator
    // may not read.
    if (!response.ok) {
      const detail =
        response.status < 400 ? 'redirects are not followed' : response.headers.get(ERROR_HEADER);
      throw new Error(`${url} answered ${response.status}${detail === null ? '' : `: ${detail}`}`);
    }
    const reply = parseReply(text.toString('utf8', spending.bytes));
    if (reply !== null && REPLY_TYPES[call.type].includes(reply.line.type)) return reply;
    throw new Error(`${url} did not answer as a function member does`);
  }

  /**
   * The key is derived and never stored, so it outlasts a restore, and neither the database nor a
   * backup reveals it.
   */
  #key(): KeyObject {
    if (this.#privateKey !== undefined) return this.#privateKey;
    const secret = process.env['SKEIN_MESH_SECRET'] ?? '';
    if (secret.length < SECRET_CHARS_MIN) {
      throw new InvalidOptionError(
        `the fleet cannot sign requests to function members: start every node with the same SKEIN_MESH_SECRET, of at least ${SECRET_CHARS_MIN} random characters`,
      );
    }
    const seed = createHmac('sha256', secret).update(this.#fleet).digest();
    this.#privateKey = createPrivateKey({
      key: Buffer.concat([PKCS8_PREFIX, seed]),
      format: 'der',
      type: 'pkcs8',
    });
    return this.#privateKey;
  }
}

/**
 * Reads the spending lines at the start of a response. An invalid one is left to fail as part of
 * the reply.
 */
class SpendReader {
  /** The length of the lines so far. */
  bytes = 0;
  readonly #onSpend: (spend: Required<Spend>) => void;
  #unread = '';

  constructor(onSpend: (spend: Required<Spend>) => void) {
    this.#onSpend = onSpend;
  }

  read(chunk: Uint8Array): void {
    if (this.#unread.length > SPEND_LINE_CHARS_MAX) return; // the reply has begun
    this.#unread += Buffer.from(chunk).toString('latin1');
    for (let line; (line = SPEND_LINE.exec(this.#unread)) !== null;) {
      const spend = { tokens: Number(line[1]), usd: Number(line[2]) };
      if (!(spend.tokens <= AMOUNT_MAX && spend.usd <= AMOUNT_MAX)) return;
      this.bytes += line[0].length;
      this.#unread = this.#unread.slice(line[0].length);
      this.#onSpend(spend);
    }
  }
}

function parseReply(text: string): FunctionReply | null {
  try {
    const reply = parseExactJson(text) as FunctionReply;
    checkOptions<FunctionReply>('reply', reply, REPLY_RULES);
    return reply;
  } catch {
    return null;
  }
}
