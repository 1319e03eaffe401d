/** Reads a PostgreSQL URL. As in libpq it may list several servers, of which the one that accepts writes is used. */
import { InvalidOptionError } from '../../kernel/index.ts';

const URL_PARTS = /^(postgres(?:ql)?:\/\/(?:[^/?]*@)?)([^/?]*)(.*)$/s;

export interface ServerAddress {
  /** With the credentials. */
  readonly url: string;
  /** For messages: host, port and database. */
  readonly name: string;
}

export function serverAddresses(text: string): readonly ServerAddress[] {
  const [, start, servers, rest] = URL_PARTS.exec(text.trim()) ?? [];
  return (servers?.split(',') ?? ['']).map((server) => {
    const url = `${start}${server}${rest}`;
    const parsed = start === undefined ? null : URL.parse(`postgres://${server || 'localhost'}${rest}`);
    // The text is not quoted: a password with an unescaped character is the usual cause.
    if (parsed === null || rest!.split('?')[0]!.includes('@'))
      throw new InvalidOptionError(
        'the store is not a valid PostgreSQL URL: expected postgres://user:password@host:5432/database, with special characters percent-encoded',
      );
    return { url, name: `${parsed.searchParams.get('host') ?? parsed.hostname}:${parsed.port || 5432}${parsed.pathname}` };
  });
}
