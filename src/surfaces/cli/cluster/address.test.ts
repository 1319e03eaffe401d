import { describe, expect, it } from 'vitest';
import { parseFlags } from '../../shared/flags.ts';
import { fail } from '../../shared/surface.ts';
import { FLEET } from '../help/fleet.ts';
import { nodeOptions } from './address.ts';

const parse = (line) => parseFlags('up', line.split(' '), FLEET.up.flags, 1);
const optionsOf = (line, env = {}) =>
  parse(line).ok ? nodeOptions(parse(line).value, { env }) : parse(line);

describe('the cluster flags of skein up', () => {
  it('take precedence over their environment variables', () => {
    const env = { SKEIN_STORE: 'postgres://a', SKEIN_NATS: 'nats://b', SKEIN_NODE: 'c' };
    expect(
      optionsOf('--node d --label region=eu --lease-seconds 1.5 --partitions 3', env).value,
    ).toEqual({
      store: 'postgres://a',
      nats: 'nats://b',
      node: 'd',
      labels: { region: 'eu' },
      leaseMs: 1500,
      partitions: 3,
    });
    expect(optionsOf('fleet.ts', { SKEIN_STORE: '' }).value).toEqual({});
  });

  it.each([
    ['--nats nats://b', '--nats requires --store'],
    ['--label a=b', '--label is for a cluster'],
    ['--store s --label eu', 'expected NAME=VALUE'],
    ['--store s --label a=b --label a=c', 'given twice'],
    ['--store s --lease-seconds 1.2.3', 'from 0.5 to 600'],
    ['--store s --partitions 0', 'from 1 to 256'],
  ])('refuse %s', (line, cause) => expect(optionsOf(line).problem.what).toContain(cause));

  it('are printed without their passwords', () => {
    const { value } = parse('--store postgres://u:se@cret@db/x?password=secret --nats=secret@bus');
    expect(value.commandLine()).not.toMatch(/cret/);
    let printed = '';
    const stdout = { isTTY: false, write: (text) => (printed += text) };
    fail({ stdout, stderr: stdout }, true, parse('fleet.ts postgres://u:secret@db/x').problem);
    expect(printed).toContain('postgres://***@db/x');
  });
});
