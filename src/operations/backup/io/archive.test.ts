import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { Archive, ArchiveWriter } from './archive.ts';
import { partKind } from './parts.ts';

const home = temporaryDirectory('archive');
const LONG = `${'d'.repeat(120)}/${'f'.repeat(90)}`;

async function written(
  name: string,
  parts: Readonly<Record<string, string>>,
  says: object = { schema: 'test' },
): Promise<string> {
  const path = join(home, name);
  const archive = await ArchiveWriter.open(path);
  for (const [part, text] of Object.entries(parts)) await archive.add(part, Buffer.from(text));
  await archive.finish(says);
  return path;
}

/** Unpacks all of it; what it throws is what a person would be told. */
async function unpacked(path: string, into: string): Promise<string> {
  rmSync(into, { recursive: true, force: true });
  let archive: Archive | null = null;
  try {
    archive = await Archive.open(path);
    for (const part of archive.parts) await archive.extract(part.path, into);
    return 'whole';
  } catch (error) {
    return `${(error as Error).name}: ${(error as Error).message}`;
  } finally {
    await archive?.close();
  }
}

describe('an archive', () => {
  it('is a reproducible, owner-only tar file that round-trips its contents', async () => {
    const parts = { 'a/one': 'first', b: '', [LONG]: 'x'.repeat(2000) };
    const [path, again] = [await written('whole', parts), await written('again', parts)];
    expect(readFileSync(path).equals(readFileSync(again))).toBe(true);
    expect(statSync(path).mode & 0o777).toBe(0o600);
    expect(await unpacked(path, join(home, 'out'))).toBe('whole');
    const byTar = join(home, 'by-tar');
    mkdirSync(byTar);
    execFileSync('tar', ['xf', path, '-C', byTar]);
    for (const [part, text] of Object.entries(parts)) {
      expect(readFileSync(join(home, 'out', part), 'utf8')).toEqual(text);
      expect(readFileSync(join(byTar, part), 'utf8')).toEqual(text);
    }
  });

  it('overwrites no file, and leaves nothing behind when aborted', async () => {
    const path = await written('taken', { a: '1' });
    const before = readFileSync(path);
    await expect(written('taken', { a: '2' })).rejects.toThrow('EEXIST');
    expect(readFileSync(path).equals(before)).toBe(true);
    const given = await ArchiveWriter.open(join(home, 'given-up'));
    await given.add('a', Buffer.from('1'));
    await given.abandon();
    expect(readdirSync(home).filter((name) => name.startsWith('given-up'))).toEqual([]);
  });

  it('is rejected if it is corrupted, truncated or extended', async () => {
    const whole = readFileSync(await written('bent', { a: 'some text', 'b/c': 'more' }));
    const path = join(home, 'mutant');
    const passed: string[] = [];
    const trial = async (name: string, bytes: Uint8Array): Promise<void> => {
      writeFileSync(path, bytes);
      if (!(await unpacked(path, join(home, 'out'))).startsWith('ArchiveError')) passed.push(name);
    };
    for (let at = 0; at < whole.length; at += 23) {
      const bent = Buffer.from(whole);
      bent[at]! ^= 1 << (at % 8);
      await trial(`byte ${at}`, bent);
      if (at % 5 === 0) await trial(`cut at ${at}`, whole.subarray(0, at));
    }
    await trial('grown', Buffer.concat([whole, Buffer.alloc(512)]));
    expect(passed).toEqual([]);
  });

  it('is rejected before extraction if it has a link, a directory or an oversized entry', async () => {
    const from = join(home, 'hostile');
    mkdirSync(from);
    symlinkSync('/etc/passwd', join(from, 'link'));
    const path = join(home, 'hostile.tar');
    execFileSync('tar', ['cf', path, '--format=ustar', '-C', from, 'link']);
    expect(await unpacked(path, join(home, 'out'))).toContain('invalid archive header');
    execFileSync('tar', ['cf', path, '--format=ustar', '-C', home, 'hostile']);
    expect(await unpacked(path, join(home, 'out'))).toContain('invalid archive header');
    const large = readFileSync(await written('large', { a: 'small' }));
    large.write('77777777777', 124, 'latin1');
    writeFileSync(path, large);
    expect(await unpacked(path, join(home, 'out'))).toMatch(/invalid archive header|truncated/);
    expect(existsSync(join(home, 'out'))).toBe(false);
  });
});

describe('a path in a backup', () => {
  it('is accepted only if it is a known file of the state directory', () => {
    expect(partKind('runs/12/store.db')).toBe('store');
    expect(partKind(`runs/12/blobs/ab/${'c'.repeat(62)}`)).toBe('blob');
    expect(partKind('policy/sets/x.json')).toBe('file');
    for (const secret of [
      'operator.seed',
      'realm.seed',
      'runs/1/host.key',
      'hosts/0123456789ab/identity.seed',
      'memory/author.seed',
      'memory/a.b/author.seed',
      'memory/shared.secret',
      'witness/host.key',
    ]) {
      expect(partKind(secret), `secret ${secret}`).toBe('secret');
    }
    for (const hostile of [
      '../x',
      'policy/../../x',
      '/etc/passwd',
      'policy//x',
      'runs/1/../../../x',
      'policy/a\\b',
      'policy/a\nb',
      'run/../halt.db',
      'hosts/x/store.db',
      'config',
    ]) {
      expect(partKind(hostile), `hostile ${hostile}`).toBeNull();
    }
  });
});
