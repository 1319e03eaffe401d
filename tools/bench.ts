/**
 * `npm run bench -- [--record] [name...]` runs bench/<name>.bench.ts and prints its table. Each
 * benchmark gets a process of its own, so that one does not warm up or load another. `--record`
 * also writes the table into its page, without the targets. Exits with 1 when a benchmark fails or
 * misses a target. A benchmark's default export returns its measurements.
 */
import { spawn } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { checkMeasurements, type Measurement, missesTarget, table } from './bench/measurement.ts';
import { record } from './bench/pages.ts';

const SUFFIX = '.bench.ts';
const directory = join(process.cwd(), 'bench');

/** The child's side. It answers on file descriptor 3, because stdout belongs to the benchmark. */
async function runOne(name: string): Promise<void> {
  // Benchmarks of cores load no runtime themselves.
  await import('../src/runtime/embedded/schema-library.ts');
  const module = (await import(pathToFileURL(join(directory, name + SUFFIX)).href)) as {
    default: () => unknown;
  };
  writeFileSync(3, JSON.stringify(checkMeasurements(name, await module.default())));
}

function inOwnProcess(name: string): Promise<readonly Measurement[] | null> {
  return new Promise((resolve) => {
    const argv = ['--conditions=skein-source', fileURLToPath(import.meta.url), '--one', name];
    const child = spawn(process.execPath, argv, {
      stdio: ['ignore', 'inherit', 'inherit', 'pipe'],
    });
    const chunks: Buffer[] = [];
    child.stdio[3]!.on('data', (chunk: Buffer) => chunks.push(chunk));
    child.once('close', (code) =>
      resolve(code === 0 ? JSON.parse(Buffer.concat(chunks).toString('utf8')) : null),
    );
  });
}

function machine(): string {
  const cpu = `${cpus().length} cores of ${cpus()[0]?.model.trim() ?? 'an unknown CPU'}`;
  return `${cpu}, ${Math.round(totalmem() / 2 ** 30)} GiB, ${process.platform}, Node ${process.versions.node}`;
}

async function runAll(wanted: readonly string[], shouldRecord: boolean): Promise<void> {
  const names = readdirSync(directory)
    .filter((file) => file.endsWith(SUFFIX))
    .map((file) => file.slice(0, -SUFFIX.length))
    .toSorted();
  const unknown = wanted.filter((name) => !names.includes(name));
  if (unknown.length > 0) {
    console.error(`unknown benchmark ${unknown.join(', ')}; choose from ${names.join(', ')}`);
    process.exitCode = 2;
    return;
  }
  for (const name of wanted.length > 0 ? wanted : names) {
    const measurements = await inOwnProcess(name);
    if (measurements === null || measurements.some(missesTarget)) process.exitCode = 1;
    if (measurements === null) {
      console.log(`${name}: failed`);
      continue;
    }
    const caption = `\`npm run bench -- ${name}\` on ${machine()}.`;
    console.log(`\n${table(measurements)}\n\n${caption}`);
    if (shouldRecord) record(name, measurements, caption);
  }
}

const { values, positionals } = parseArgs({
  options: { one: { type: 'string' }, record: { type: 'boolean' } },
  allowPositionals: true,
});
await (values.one === undefined ? runAll(positionals, values.record ?? false) : runOne(values.one));
