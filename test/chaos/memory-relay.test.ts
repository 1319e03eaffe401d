/**
 * Two places that never meet, and a third one that carries what they say and cannot read it; all by
 * the command line.
 */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { BIN } from '../support/cli.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { readFiles } from '../support/stored-files.ts';

/** The document that a command writes. */
function skein(home: string, ...words: readonly string[]): Record<string, unknown> {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [BIN, 'memory', ...words, '--home', home],
    { encoding: 'utf8' },
  );
  if (status !== 0) throw new Error(`skein memory ${words.join(' ')}: ${stdout}${stderr}`);
  return JSON.parse(stdout) as Record<string, unknown>;
}

describe('an untrusted memory relay', () => {
  it('syncs two replicas without storing their plaintext', async ({ annotate }) => {
    await annotate('starts a process for each command');
    const [laptop, desktop, server] = ['laptop', 'desktop', 'server'].map((name) =>
      temporaryDirectory(name),
    ) as [string, string, string];
    const card = (home: string): string => skein(home, 'card')['card'] as string;
    skein(laptop, 'learn', 'my own matter: plankton'); // of the person, and not for the relay
    skein(laptop, 'encrypt', 'reef', '--member', card(desktop), '--relay', card(server));
    skein(
      laptop,
      'learn',
      'the anemone is at quay 4',
      '--scope',
      'reef',
      '--fact',
      'anemone = quay 4',
    );
    expect(skein(laptop, 'sync', server)).toMatchObject({
      scopes: [{ outcome: 'clean' }, { outcome: 'clean' }],
    });
    skein(desktop, 'sync', server);
    expect(skein(desktop, 'recall', 'anemone')).toMatchObject({
      found: [{ text: 'the anemone is at quay 4' }],
    });
    skein(desktop, 'learn', 'it moved to quay 5', '--scope', 'reef', '--fact', 'anemone = quay 5');
    skein(desktop, 'sync', server);
    skein(laptop, 'sync', server);
    expect(skein(laptop, 'recall', 'anemone')).toMatchObject({
      found: [{ text: 'it moved to quay 5' }],
    });
    skein(laptop, 'revoke', card(desktop), '--scope', 'reef');
    skein(laptop, 'learn', 'the urchin is for nobody else', '--scope', 'reef');
    skein(laptop, 'sync', server);
    expect(() => skein(desktop, 'sync', server)).toThrow('does not share it with this host');
    expect(JSON.stringify(skein(desktop, 'recall', 'urchin'))).not.toContain('for nobody else');
    const sealed = (skein(server, 'scopes')['scopes'] as { name: string }[]).find(({ name }) =>
      name.startsWith('collective/'),
    );
    expect(sealed).toMatchObject({ sealed: true, readable: false, engrams: 0 });
    const bytes = readFiles(server)
      .map((file) => file.bytes.toString('latin1'))
      .join('\n');
    const opened = bytes.replaceAll(/[A-Za-z0-9+/]{16,}/g, (each) =>
      [0, 1, 2, 3].map((by) => Buffer.from(each.slice(by), 'base64').toString('latin1')).join(' '),
    );
    expect(bytes + opened).not.toMatch(/anemone|quay|plankton|urchin/i);
  });
});
