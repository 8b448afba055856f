#!/usr/bin/env bash
# Lists the tests that check nothing, because their reference data is missing. The data is not part of the repository.
#
#   vectors.sh [FOLDER]   the default is the folder that the tests read, ../shared/vectors beside the repository
set -euo pipefail
vectors=${1:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd -P)/shared/vectors}

while read -r part test; do
    [ -e "$vectors/$part" ] || echo "Skipped $test: it needs $vectors/$part"
done <<'LIST'
krm packages_render_as_in_kpt
krm-500 a_package_with_500_resources_renders_as_in_kpt
krm-upgrade packages_are_upgraded_as_in_kpt
ocm the_components_of_other_projects_are_read
flux real_helm_releases_are_reported_with_the_cause_of_their_workload
LIST
