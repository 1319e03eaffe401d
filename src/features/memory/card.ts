/**
 * How memories that cannot reach each other are introduced: a card is one word with who speaks where and by which public keys. It is
 * no secret; who hands it over vouches that it came unchanged.
 */
import type { memory } from '../../core/contracts/index.ts';
import { hex } from '../../core/kernel/index.ts';

export type Card = Required<Pick<memory.FederationMember, 'agent' | 'host' | 'key' | 'box'>>;

const FORM = /^(agent:[^\s/@]+\/[^\s@]+)@(host:[^\s/@]+\/[0-9a-f]{12})\+([\w-]{43})([\w-]{43})$/;

export function cardText({ agent, host, key, box }: Card): string {
  const short = (digits: string): string => Buffer.from(digits, 'hex').toString('base64url');
  return `${agent}@${host}+${short(key)}${short(box)}`;
}

/** Parses a card, as printed by `skein memory card` or `Memory.card`. Returns null if the text is not a card. */
export function readCard(word: string): Card | null {
  const [, agent = '', host = '', key = '', box = ''] = FORM.exec(word) ?? [];
  const long = (text: string): string => hex(Buffer.from(text, 'base64url'));
  return agent === '' ? null : { agent, host, key: long(key), box: long(box) };
}
