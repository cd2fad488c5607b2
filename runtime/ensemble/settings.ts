/** The entry to the settings of the ensemble: its servers, their ports, and their security. */

export { type Acl, OPEN_ACL, Permission } from '../../core/ensemble/jute/acl.ts';
export { RUNTIME_IDENTITY } from '../../core/ensemble/server/access/auth-policy.ts';
export { quorumSize } from '../../core/ensemble/zab/quorum.ts';
export {
  type BackupCredentials,
  type BackupSettings,
  CLIENT_PORT,
  ENSEMBLE_DEFAULTS,
  ENSEMBLE_SETTINGS,
  type EnsembleConfig,
  type SERVER_SETTINGS,
  type ServerConfig,
  type ServerValues,
  UI_SETTINGS,
  type UiSettings,
} from './replica/ensemble-config.ts';
export { allPorts, ensemblePorts, portAt, securePortOf } from './replica/ensemble-ports.ts';
export type { KafkaEndpoint, KafkaPort } from './security/kafka-port.ts';
export { NO_SERVER_SECTION, readAuthSettings, readSecurity, type SecuritySettings } from './security/read-security.ts';
export { hasTls, needsTlsKey, TLS_PROTOCOLS } from './security/security-config.ts';
