/** The settings of the CLI: addresses to listen on, and those of a run. */
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';

export { definedAgents, readingsOf, requestOf, type Settings, settingsOf } from '../../../features/run/config/request.ts';

/** A port of this machine; null = nobody asked. */
export function portOf(flags: Parsed): Outcome<number | null> {
  const text = flags.text('listen');
  if (text === null) return { ok: true, value: null };
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return { ok: true, value: Number(text) };
  return usage(`--listen is "${text}", which is not a port from 0 to 65535`, '--listen 9464');
}

/** Where other programs find it: `[HOST:]PORT`; without a host only programs of this machine do. */
export function listenOf(flags: Parsed, usual: number): Outcome<{ readonly host: string; readonly port: number }> {
  const text = flags.text('listen') ?? String(usual);
  const [, host = '127.0.0.1', port] = /^(?:\[?([^[\]]+)\]?:)?(\d{1,5})$/.exec(text) ?? [];
  if (port !== undefined && Number(port) <= 65_535) return { ok: true, value: { host, port: Number(port) } };
  return usage(`--listen ${text} has no port from 0 to 65535`, `--listen 127.0.0.1:${usual || 4100}`);
}
