import { describe, expect, it } from 'vitest';
import { classifyOutage, httpStatus } from './outages.ts';

const error = (fields, message = 'failed') => Object.assign(new Error(message), fields);
const refused = error({ code: 'ECONNREFUSED', syscall: 'connect' });
const reset = error({ code: 'ECONNRESET', syscall: 'read' });

describe('classifyOutage', () => {
  it.each([
    ['fetch', 'unconnected', error({ cause: refused })],
    [
      'undici at its connection timeout',
      'unconnected',
      error({ cause: error({ code: 'UND_ERR_CONNECT_TIMEOUT' }) }),
    ],
    [
      'all addresses of a host',
      'unconnected',
      new AggregateError([refused, error({ code: 'ETIMEDOUT', syscall: 'connect' })]),
    ],
    ['Sequelize', 'unconnected', error({ parent: error({ code: '53300' }) })],
    ['Stripe', 'unconnected', error({ type: 'StripeConnectionError', detail: refused })],
    ['Nodemailer', 'unconnected', error({ code: 'ESOCKET', syscall: 'connect' })],
    [
      'Nodemailer at its connection timeout',
      'unconnected',
      error({ code: 'ETIMEDOUT', timeoutType: 'CONNECT_TIMEOUT' }),
    ],
    ['PostgreSQL while it restarts', 'unconnected', error({ code: '57P03' })],
    ['a full pg pool', 'unconnected', new Error('timeout exceeded when trying to connect')],
    ['PgBouncer without its server', 'unavailable', error({ code: '08P01' }, 'query_wait_timeout')],
    ['ioredis', 'unavailable', error({ name: 'MaxRetriesPerRequestError' })],
    ['Axios', 'unavailable', error({ response: { status: 503 } })],
    [
      'Anthropic inside a stream',
      'unavailable',
      error({ error: { type: 'error', error: { type: 'overloaded_error' } } }),
    ],
    ['a reset connection', 'interrupted', error({ detail: reset })],
    ['one refused and one reset connection', 'interrupted', new AggregateError([refused, reset])],
    ['a terminated session, which may have committed', 'interrupted', error({ code: '57P01' })],
    ['the status 502', 'interrupted', error({ statusCode: 502 })],
    ['a statement timeout', null, error({ code: '57014' })],
    [
      'missing parameters, which have the code of PgBouncer',
      null,
      error({ code: '08P01' }, 'bind message supplies 1 parameters'),
    ],
    [
      "a provider's code beside the status 400",
      null,
      error({ status: 400, code: 'rate_limit_exceeded' }),
    ],
    ['a message that only mentions a code', null, new Error('handle ECONNREFUSED')],
    ['an outage beside another error', null, new AggregateError([refused, new Error('bad')])],
  ])('classifies the error of %s as %s', (_, outage, thrown) => {
    expect(classifyOutage(thrown)).toBe(outage);
  });

  it('ends at an error that is its own cause', () => {
    const circular = error({});
    circular.cause = circular;
    expect(classifyOutage(circular)).toBeNull();
  });
});

describe('httpStatus', () => {
  it.each([
    [404, error({ status: 404 })],
    [402, error({ cause: error({ response: { statusCode: 402 } }) })],
    [403, error({ $metadata: { httpStatusCode: 403 } })],
    [undefined, new AggregateError([error({ status: 404 }), error({ status: 503 })])],
    [undefined, error({ status: 127 }, 'the exit code of a program')],
  ])('is %s', (status, thrown) => {
    expect(httpStatus(thrown)).toBe(status);
  });
});
