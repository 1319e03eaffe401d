import { expect, test } from 'vitest';
import { databaseError, isCertificateError } from './errors.ts';

const driverError = (code, message) => Object.assign(new Error(message), { code });

test.each([
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'Hostname/IP does not match'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'self-signed certificate'],
  ['28000', 'connection requires a valid client certificate'],
  ['EPROTO', 'sslv3 alert bad certificate'],
])('%s is a certificate failure', (code, message) => {
  expect(isCertificateError(databaseError('db:5432', driverError(code, message)))).toBe(true);
});

test('an unreachable database named certificates is no certificate failure', () => {
  const error = databaseError('db:5432/certificates', driverError('ECONNREFUSED', 'refused'));
  expect(isCertificateError(error)).toBe(false);
});

test.each(['ECONNREFUSED', '53100'])('%s is marked as coming from a server', (code) => {
  expect(databaseError('db:5432', driverError(code, 'failed')).isFromServer).toBe(true);
});
