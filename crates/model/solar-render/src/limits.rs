//! Size limits of Helm and Flux.

/// Maximum size of a file in a chart, in bytes. Helm and Flux reject larger files.
pub const MAX_FILE: usize = solar_core::charts::payload::MAX_FILE;

/// Maximum total size of the files of a chart, in bytes. Flux rejects larger charts.
pub const MAX_CHART: usize = 10 * 1024 * 1024;

/// Maximum size of a gzipped Helm release, in bytes. Helm stores it with base64 in one Secret of at most 1 MiB.
pub const MAX_RELEASE: usize = 1024 * 1024 / 4 * 3;

/// Size of a `.tgz` in bytes above which users are warned. Helm stores a release in one Secret of at most 1 MiB. It contains
/// the values twice, in the chart and in the manifest, and is encoded with base64.
pub const LARGE_TGZ: usize = 384 * 1024;
