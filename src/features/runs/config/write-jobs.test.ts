import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { configuredJobs } from './services.ts';
import { parseSkeinFile } from './skein-file.ts';
import { jobEntry, jobFile, withJobEntry } from './write-jobs.ts';

const readJobs = (text) => {
  const parsed = parseSkeinFile(text);
  if (!parsed.ok) throw new Error(`${parsed.problem.details.join('; ')}\n${text}`);
  return configuredJobs(parsed.value.jobs);
};

test('a job is written without default values, and with a block for several lines', () => {
  const [job] = readJobs(
    'jobs: { test: { services: [{ name: postgres, port: 5432 }], steps: [{ run: make }, "a\\nb"] } }',
  );
  expect(jobFile('test', jobEntry(job))).toBe(
    'jobs:\n  test:\n    services: [postgres]\n    steps:\n      - make\n      - |-\n        a\n        b\n',
  );
});

test('any job reads back as it was written, also after it is put into an existing file', () => {
  const pieces = fc.constantFrom(
    '\n',
    '\n\n',
    ' ',
    '\t',
    '\r',
    '#',
    ': ',
    '- ',
    '!',
    '"',
    "'",
    '3.10',
    'no',
    '---',
    '\u2028',
    'é',
    'x',
  );
  const text = fc.array(pieces, { maxLength: 6 }).map((parts) => parts.join(''));
  const script = text.map((value) => value.trim() || 'true');
  const env = fc.dictionary(fc.constantFrom('A', 'B'), text, { noNullPrototype: true });
  const step = fc.record(
    { run: script, name: script, env },
    { requiredKeys: ['run'], noNullPrototype: true },
  );
  const service = fc.record(
    {
      name: fc.constantFrom('postgres', 'valkey', 'mariadb', 'db'),
      kind: fc.constantFrom('redis', 'mysql', 'command'),
      port: fc.constantFrom(0, 3306, 6379),
      image: fc.constantFrom('valkey/valkey', 'own/server:1'),
      database: fc.constantFrom('app', '12'),
      rootPassword: script,
    },
    { requiredKeys: ['name', 'kind', 'port', 'image'], noNullPrototype: true },
  );
  const services = fc.array(service, { maxLength: 1 });
  const jobs = fc.record({
    name: script,
    services,
    env,
    steps: fc.array(step, { minLength: 1, maxLength: 3 }),
  });
  fc.assert(
    fc.property(jobs, (job) => {
      expect(readJobs(jobFile(job.name, jobEntry(job)))).toEqual([job]);
      const edited = withJobEntry(
        'jobs:\n    first: false\nsetup: make\n',
        job.name,
        jobEntry(job),
      );
      expect(readJobs(edited.value)).toContainEqual(job);
    }),
    { numRuns: 100, seed: 1 },
  );
});

test.each([
  ['', 'jobs:\n  e2e: false\n'],
  ['# mine', '# mine\n\njobs:\n  e2e: false\n'],
  [
    'limits:   { cost: 5 } # low\r\n',
    'limits:   { cost: 5 } # low\r\n\r\njobs:\r\n  e2e: false\r\n',
  ],
  [
    '\uFEFFjobs:\n    a: false # slow\n\n# end\n',
    '\uFEFFjobs:\n    a: false # slow\n    e2e: false\n\n# end\n',
  ],
  [
    'jobs:\n  # mine\n  e2e:\n    steps:\n      - a\n\n  # next\n  b: false\n',
    'jobs:\n  # mine\n  e2e: false\n  # e2e:\n  #   steps:\n  #     - a\n\n  # next\n  b: false\n',
  ],
  ['jobs: { a: false } # mine\n', 'jobs: { a: false, e2e: false } # mine\n'],
])('leaving out a job keeps the rest of %j', (before, after) => {
  expect(withJobEntry(before, 'e2e', false)).toEqual({ ok: true, value: after });
});

test.each([
  ['jobs: [', 'skein.yaml is not valid'],
  [
    'jobs:\n  e2e: &job { steps: [a] }\n  b: *job\n',
    'the job e2e cannot be edited without changing other parts of skein.yaml',
  ],
])('editing %j is refused', (text, what) => {
  expect(withJobEntry(text, 'e2e', false)).toMatchObject({ problem: { what } });
});

test('names and variables that look like numbers keep their spelling', () => {
  const [job] = readJobs(
    'jobs:\n  3.10:\n    env: { V: 3.10, Z: 007, B: True }\n    steps: [{ run: a, env: { E: 1e3 }, minutes: 2 }]',
  );
  expect(job).toMatchObject({
    name: '3.10',
    env: { V: '3.10', Z: '007', B: 'True' },
    steps: [{ env: { E: '1e3' }, minutes: 2 }],
  });
});

test.each([
  ['steps: npm test', 'job test needs a list of steps'],
  ['steps: []', 'job test needs a list of steps'],
  ['steps: [true]', 'a step of job test must be a script'],
  ['steps: [! grep x y]', 'a value that starts with ! must be in quotes'],
  ['steps: [{ uses: actions/checkout@v4 }]', 'a step of job test cannot use an action'],
  ['steps: [{ run: a, skip: true }]', 'skip must be the reason'],
  ['steps: [{ run: a, directory: ../x }]', 'the directory ../x must be inside the repository'],
  ['steps: [a], env: { A-B: c }', '"A-B" is not the name of a variable'],
  ['steps: [a], env: { P: {port:redis} }', 'the variable P needs text'],
  ['steps: [a], services: [postgress]', 'unknown service "postgress"; did you mean postgres?'],
  ['steps: [a], services: ["postgres:16"]', "write { name: postgres, image: 'postgres:16' }"],
  [
    'steps: [a], services: [{ name: db, image: "postgres:16" }]',
    'the service db needs server: postgres',
  ],
  ['steps: [a], services: [redis, redis]', 'the job already has a service named redis'],
])('the one mistake in a job with %j is named with its line', (job, message) => {
  const { problem } = parseSkeinFile(`jobs:\n  test: { ${job} }\n`);
  expect(problem.details).toEqual([expect.stringContaining(`skein.yaml:2: ${message}`)]);
});
