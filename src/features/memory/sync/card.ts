/**
 * Formats and parses cards. A card is a single token with an agent's name, its host's address and
 * that host's public keys, which introduces two memories that cannot connect directly. It is not
 * secret, but must be passed over a channel that prevents tampering.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { hex } from '../../../core/kernel/index.ts';

/** `key` is the host's signing key and `box` its encryption key, both in hexadecimal. */
export type Card = Required<Pick<memory.FederationMember, 'agent' | 'host' | 'key' | 'box'>>;

const CARD_PATTERN =
  /^(agent:[^\s/@]+\/[^\s@]+)@(host:[^\s/@]+\/[0-9a-f]{12})\+([\w-]{43})([\w-]{43})$/;

export function formatCard({ agent, host, key, box }: Card): string {
  const toBase64Url = (digits: string): string => Buffer.from(digits, 'hex').toString('base64url');
  return `${agent}@${host}+${toBase64Url(key)}${toBase64Url(box)}`;
}

/**
 * Parses a card, as printed by `skein memory card` or `Memory.card`. Returns null if the text is
 * not a card.
 */
export function readCard(token: string): Card | null {
  const [, agent = '', host = '', key = '', box = ''] = CARD_PATTERN.exec(token) ?? [];
  const toHex = (text: string): string => hex(Buffer.from(text, 'base64url'));
  return agent === '' ? null : { agent, host, key: toHex(key), box: toHex(box) };
}
