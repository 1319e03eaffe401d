/**
 * Formats and parses cards. A card is a single token with an agent's name, its host's address and that host's public keys, which
 * introduces two memories that cannot connect directly. It is not secret, but must be passed over a channel that prevents
 * tampering.
 */
import type { memory } from '../../core/contracts/index.ts';
import { hex } from '../../core/kernel/index.ts';

/** `key` is the host's signing key and `box` its encryption key, both in hexadecimal. */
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
