/** Backups and checkpoints in SeaweedFS on loopback. */
import { spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, request as forward } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished, vi } from 'vitest';
import { freePort } from '../../src/features/runs/workspace/io/index.ts';
import { getObject, putObject, withObjectStorage } from '../../src/operations/object-storage.ts';
import { cli, expectVerified, shop, visit } from '../features/fleet/erasure.ts';
import { embeddedPlace } from '../features/fleet/places.ts';
import { newHome } from '../features/fleet/running-fleets.ts';

async function startStorage() {
  const directory = newHome();
  const identity = {
    name: 'test',
    credentials: [{ accessKey: 'dummy', secretKey: 'dummy' }],
    actions: ['Admin', 'Read', 'Write'],
  };
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }));
  const ports = [];
  for (const part of ['s3', 'master', 'volume', 'filer']) {
    for (const kind of ['port', 'port.grpc']) ports.push(`-${part}.${kind}=${await freePort()}`);
  }
  const args =
    '-s3 -s3.config=s3.json -s3.port.iceberg=0 -master.telemetry=false -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -volume.max=30 -master.volumeSizeLimitMB=64';
  const server = spawn('weed', ['server', ...args.split(' '), ...ports], {
    cwd: directory,
    stdio: 'ignore',
    env: { PATH: process.env.PATH },
  });
  onTestFinished(() => void server.kill('SIGKILL'));
  const env = {
    ENDPOINT_URL: `http://127.0.0.1:${ports[0].split('=')[1]}`,
    ACCESS_KEY_ID: 'dummy',
    SECRET_ACCESS_KEY: 'dummy',
    EC2_METADATA_DISABLED: 'true',
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(`AWS_${name}`, value);
  const client = new S3Client({ region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 });
  await expect
    .poll(() => client.send(new CreateBucketCommand({ Bucket: 'audit' })), {
      timeout: 90_000,
      interval: 500,
    })
    .toBeTruthy();
}

const noSeaweed = spawnSync('weed', ['version']).error !== undefined;

it.skipIf(noSeaweed)(
  'backups and checkpoints in a real SeaweedFS are stored over S3 and never overwrite an existing object',
  async () => {
    await startStorage();
    const [place, temporary] = [embeddedPlace(), tmpdir()];
    const work = async (who) => {
      const app = await place.open(shop());
      await visit(app, who, who);
      await app.close();
    };
    await work('ann');
    expect(await cli(place, 'backup', 's3://audit/day 1/é.backup')).toMatchObject({
      code: 0,
      file: 's3://audit/day 1/é.backup',
    });
    expect(await cli(place, 'backup', 's3://audit/day 1/é.backup')).toMatchObject({
      what: expect.stringContaining('already exists'),
    });
    await work('bob');
    expect(
      (await cli(place, 'verify', '--all', '--checkpoint', '--to', 's3://audit/checkpoint')).code,
    ).toBe(0);
    expect((await cli(place, 'verify', '--all', '--against', 's3://audit/checkpoint')).code).toBe(
      0,
    );

    const copy = { flags: ['--home', join(newHome(), 'restored')] };
    expect((await cli(copy, 'restore', 's3://audit/none')).what).toContain('does not exist');
    expect((await cli(copy, 'restore', 's3://audit/day 1/é.backup')).code).toBe(0);
    await expectVerified(copy);
    expect((await cli(copy, 'verify', '--all', '--against', 's3://audit/checkpoint')).code).toBe(1);

    // The large file makes the first backup a multipart upload.
    const bulk = randomBytes(20 * 2 ** 20);
    mkdirSync(join(place.home, 'mesh/jobs/1'), { recursive: true });
    writeFileSync(join(place.home, 'mesh/jobs/1/bulk'), bulk);
    const unfinished = { flags: ['--home', join(newHome(), 'restored')] };
    const last = { flags: ['--home', join(newHome(), 'restored')] };
    expect((await cli(place, 'backup', 's3://audit/chain/0', '--incremental')).code).toBe(0);
    await work('cy');
    expect(
      (await cli(place, 'backup', 's3://audit/chain/1', '--since', 's3://audit/chain/0')).bytes,
    ).toBeLessThan(2 ** 20 * 4);
    vi.stubEnv('TMPDIR', join(newHome(), 'absent'));
    expect((await cli(last, 'restore', 's3://audit/chain/1')).code).toBe(0);
    expect((await cli(place, 'backup', 's3://audit/chain/0')).what).toContain('already exists');
    vi.stubEnv('TMPDIR', temporary);
    expect(bulk.equals(readFileSync(join(last.flags[1], 'mesh/jobs/1/bulk')))).toBe(true);
    expect(await cli(last, 'verify', '--all', '--since', 's3://audit/checkpoint')).toMatchObject({
      code: 0,
      partial: true,
    });
    await putObject(
      's3://audit/alone/1',
      Readable.from([await getObject('s3://audit/chain/1', buffer)]),
    );
    expect((await cli(unfinished, 'restore', 's3://audit/alone/1')).what).toContain(
      's3://audit/alone/0 is missing',
    );

    await withObjectStorage(async (storage) => {
      const sink = await storage.create('s3://audit/abandoned', () => 0);
      await sink.write(bulk);
      await sink.abandon();
      expect(await storage.open('s3://audit/abandoned')).toBeNull();
    });

    const large = randomBytes(20 * 2 ** 20);
    await putObject('s3://audit/parts', Readable.from([large]));
    await expect(
      putObject('s3://audit/parts', Readable.from([Buffer.alloc(large.length)])),
    ).rejects.toThrow('already exists');
    expect(large.equals(await getObject('s3://audit/parts', buffer))).toBe(true);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'wrong');
    expect((await cli(place, 'backup', 's3://audit/other')).what).toContain('cannot be written');
  },
);

it.skipIf(noSeaweed)(
  'backups and checkpoints in a real SeaweedFS behind a gateway with fewer features',
  async () => {
    await startStorage();
    const origin = process.env.AWS_ENDPOINT_URL;
    const gateway = { condition: 'refused', mayRead: true };
    const relay = async (request, response) => {
      const { method, headers, url } = request;
      const body = await buffer(request);
      if (method === 'HEAD' && !gateway.mayRead) return response.writeHead(403).end();
      if ('if-none-match' in headers && gateway.condition === 'ignored') return response.end();
      if ('if-none-match' in headers && gateway.condition === 'refused') {
        return response.writeHead(501).end('<Error><Code>NotImplemented</Code></Error>');
      }
      forward(origin + url, { method, headers }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode, reply.headers)),
      ).end(body);
    };
    const server = createServer((request, response) => void relay(request, response)).listen(
      0,
      '127.0.0.1',
    );
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, 'listening');
    vi.stubEnv('AWS_ENDPOINT_URL', `http://127.0.0.1:${server.address().port}`);

    for (const size of [10, 17 * 2 ** 20]) {
      const [url, bytes] = [`s3://audit/${size}`, randomBytes(size)];
      await putObject(url, Readable.from([bytes]));
      await expect(putObject(url, Readable.from([Buffer.alloc(size)]))).rejects.toThrow(
        'already exists',
      );
      expect(bytes.equals(await getObject(url, buffer))).toBe(true);
    }
    gateway.condition = 'ignored';
    await expect(putObject('s3://audit/10', 'other')).rejects.toThrow('already exists');

    Object.assign(gateway, { condition: 'refused', mayRead: false });
    await expect(putObject('s3://audit/new', 'text')).rejects.toThrow('needs read access');
    gateway.condition = 'honoured';
    await putObject('s3://audit/new', 'text');
    await expect(putObject('s3://audit/new', 'other')).rejects.toThrow('already exists');
  },
);
