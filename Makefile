# The commands for contributors and CI. `make` without a target lists them.

GO       ?= go
FUZZTIME ?= 10s
BENCH    ?= .
PKG      ?= ./...

# Programs, tests and checks share their compiled packages only if they are built with the same flags.
# They compile faster without DWARF, which only debuggers need, and with fewer garbage collections.
export GOFLAGS := $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath -gcflags=all=-dwarf=false
build demo compile onnx-check export-check workflow-check release: export GOGC = 400

CHECKED_PYTHON = bench/link.py bench/peers/link_ddp.py bench/peers/finetune_pml.py bench/peers/finetune_step.py bench/peers/jax_host.py bench/peers/loader.py bench/peers/onnx_embed.py bench/peers/openvino_embed.py bench/peers/paper_pml.py bench/ranking bench/real bench/large dataset/testdata/downloads.py internal/storage/archive/testdata deploy/wheel internal/embeddings/vectors/testdata internal/command/released/testdata internal/command/testdata/model_card.py internal/command/testdata/consumers.py internal/command/testdata/export_guide.py internal/models/huggingface/code metrix/testdata internal/train/step/testdata scripts/pgvector_check.py

.DEFAULT_GOAL := help
.PHONY: help setup build install install-gpu demo quick test compile check python-check fuzz chaos bench gpu gpu-test gpu-pack gpu-check xla-check onednn-check onnx-check export-check huggingface-check tensorboard-check store-check slurm-test kube-check kube-test upgrade-check images release wheel-check clean
.PHONY: modules unrun-check release-libraries pgvector-check site workflow-check release-all arm-check release-check runner-space runner-python publish

help: ## list the targets
	@echo "metrix: train embedding networks with Metrix mixup on many workers"
	@echo
	@awk -F ':.*## ' '/^[a-z-]+:.*## /{printf "  make %-12s %s\n", $$1, $$2}' Makefile
	@echo
	@echo "  PKG=./metrix/ limits quick, test, fuzz and bench to one package; FUZZTIME=1m, BENCH=Loss1024."

setup: ## install missing packages (C compiler, oneDNN, OpenBLAS); without root or sudo, fetch the libraries into bin
	@scripts/setup.sh

build: bin/libmetrix_onednn.so ## build bin/metrix, bin/coordinator, bin/worker and the oneDNN shim
	$(GO) build -ldflags "$$(scripts/version.sh ldflags)" -o bin/ ./cmd/metrix ./cmd/coordinator ./cmd/worker

# If this library cannot be built, metrix uses the portable engine. A oneDNN that setup has fetched lies beside it.
bin/libmetrix_onednn.so: $(wildcard internal/engine/onednn/shim/*)
	@mkdir -p bin
	@echo "build: compiling the oneDNN shim"
	@[ ! -f bin/libdnnl.so.3 ] || set -- -Ibin/fetched/include -Lbin/fetched/lib '-Wl,--disable-new-dtags,-rpath,$$ORIGIN'; \
		SHIM_OBJECTS=bin/shim sh internal/engine/onednn/shim/build.sh $@ "$$@" >bin/shim.log 2>&1 || echo "build: no oneDNN engine ($$(tail -n 1 bin/shim.log)); run 'make setup'"

install: setup build ## install the commands into /usr/local, ~/.local or PREFIX
	@scripts/install.sh

install-gpu: export METRIX_SETUP_PIP = yes
install-gpu: setup build ## install them with XLA's plugin and NVIDIA's libraries (downloads 3 GB); CUDA=12 or 13
	@scripts/install.sh gpu

demo: setup bin/libmetrix_onednn.so ## train on a cluster of local processes while a worker and the Raft leader are killed; about a minute
	@echo "demo: building the programs; the first build takes several minutes"
	@$(GO) build -ldflags "$$(scripts/version.sh ldflags)" -o bin/ ./cmd/metrix ./cmd/coordinator ./cmd/worker ./examples/cluster github.com/nats-io/nats-server/v2
	@GOGC= bin/cluster bin

# The packages that take longest begin.
quick: bin/libmetrix_onednn.so ## run the short tests of the packages that a change affects; Go's test cache answers for the others
	@METRIX_ONEDNN_SHIM=$(abspath $(wildcard $<)) GOGC=400 HIDE=skipped GO="$(GO)" scripts/gotest.sh -p $$(($$(nproc) + 2)) -parallel 4 \
		-short $(if $(filter ./...,$(PKG)),./worker ./internal/train/step ./internal/command ./coordinator ./allreduce) $(PKG)

test: setup bin/libmetrix_onednn.so ## run the short tests; METRIX_TEST_ALL=yes adds the long ones, the race detector and an emulated GPU, as in CI
	@GO="$(GO)" scripts/test.sh $(PKG)

# .ci/run downloads these two at once, before it compiles.
modules:
	@$(GO) list -deps -test $(PKG) >/dev/null

release-libraries:
	@scripts/release-libraries.sh >/dev/null

# .ci/run calls this after all its stages.
unrun-check:
	@$(GO) run ./internal/testenv/unrun "$(TEST_EVENTS)"

compile: ## compile all that the tests import, without running them
	@GO="$(GO)" scripts/compile.sh $(PKG)
	@$(GO) tool gotestsum --version >/dev/null

check: ## check formatting, vet and staticcheck
	@scripts/check.sh

python-check: setup ## check the Python files of CHECKED_PYTHON with ruff and mypy
	@[ -x bin/python/bin/ruff ] || python3 -m pip install -q --disable-pip-version-check --no-compile --target bin/python ruff==0.17.9 mypy==2.5.0
	bin/python/bin/ruff check --no-cache --line-length 120 $(CHECKED_PYTHON) examples/quickstart.ipynb
	PYTHONPATH=bin/python python3 -m mypy --cache-dir bin/python/cache --disallow-untyped-defs --ignore-missing-imports --exclude deploy/wheel/tests $(CHECKED_PYTHON)

site: bin/zensical/requirements.txt ## build the manual into bin/site; a broken link or anchor is an error; SITE_URL is where it is published
	@awk -v site='$(SITE_URL)' -v repository='$(REPOSITORY_URL)' '{ print } $$0 == "[project]" { \
		if (site) print "site_url = \"" site "\""; if (repository) print "repo_url = \"" repository "\"" }' zensical.toml >.site.toml
	PYTHONPATH=bin/zensical python3 -m zensical build --clean --strict --config-file .site.toml
	@rm bin/site/docs.go

bin/zensical/requirements.txt: scripts/site-packages.txt
	rm -rf $(@D)
	python3 -m pip install -q --disable-pip-version-check --no-compile --no-deps --target $(@D) -r $<
	cp $< $@

workflow-check: ## check the GitHub workflows with actionlint
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml

fuzz: ## fuzz every parser of external input for FUZZTIME each (default 10s)
	@FUZZTIME=$(FUZZTIME) scripts/fuzz.sh $(PKG)

chaos: export METRIX_CHAOS_FIRST_SEED := $(or $(METRIX_CHAOS_FIRST_SEED),$(strip $(shell od -An -N4 -tu4 /dev/urandom)))
chaos: export METRIX_ONEDNN_SHIM = $(realpath bin/libmetrix_onednn.so)
chaos: bin/libmetrix_onednn.so ## read random datasets, train random recipes, and runs that suffer FAULTS random faults (default 300), with new seeds; faults must not change a result
	@echo "chaos: to repeat these seeds, set METRIX_CHAOS_FIRST_SEED=$$METRIX_CHAOS_FIRST_SEED"
	@scripts/gpu-toolchain.sh .gpu/xla scripts/xla-plugin.txt >/dev/null || echo "chaos: without XLA's plugin, the random recipes are skipped"
	@METRIX_CHAOS_SEEDS=$$(($(or $(SEEDS),3000) / 5)) $(GO) test -count=1 -timeout 0 -run TestRandomRecipes ./internal/train/step
	@METRIX_LAW_ROUNDS=86 $(GO) test -count=1 -timeout 0 -run TestTheLawsOfBatchGPUs ./recipe # three numbers of GPUs a round, so all 256
	@METRIX_CHAOS_SEEDS=$$(($(or $(SEEDS),3000) / 3)) $(GO) test -count=1 -timeout 0 -run 'RandomDatasetsKeep|TableOfAnyDataset' ./dataset/internal/corpus
	@METRIX_CHAOS_SEEDS=$(or $(SEEDS),3000) $(GO) test -count=1 -timeout 0 -run 'Simulated|TestALongLog' ./internal/storage/parts ./internal/embeddings/indexer ./internal/results/rundir
	@METRIX_CHAOS_SEEDS=$(or $(SEEDS),3000) $(GO) test -count=1 -timeout 0 -v ./worker/internal/simulation
	@METRIX_CHAOS_FAULTS=$$(($(or $(FAULTS),300) * 9 / 10)) $(GO) test -race -count=1 -timeout 0 -run TestAnyFateIsTheSameRun -v ./worker
	@METRIX_CHAOS_FAULTS=$$((($(or $(FAULTS),300) + 9) / 10)) $(GO) test -count=1 -timeout 0 -run TestAnyFateIsTheSameJob -v ./internal/command
	@METRIX_CHAOS_FAULTS=all $(GO) test -race -count=1 -timeout 0 -run SurvivesAWorker ./worker
	@METRIX_CHAOS_FAULTS=all $(GO) test -count=1 -timeout 0 -run TestARunThatIsKilledAfterAnyWrite ./internal/runner/local

bench: ## run the benchmarks and measure their memory
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem $(PKG)

gpu: ## build bin/metrix-gpu and bin/worker-gpu, with the engine cuda; needs no GPU
	@scripts/gpu-build.sh

gpu-test: ## test the engine cuda without a GPU, with an emulator of NVIDIA's libraries
	@scripts/gpu-test.sh

gpu-pack: ## pack what gpu-check needs on a machine without Go and network to bin/gpu-check.tar.xz
	@scripts/gpu-pack.sh

gpu-check: ## test and measure the engines for GPUs on a machine with a GPU
	@scripts/gpu-check.sh

xla-check: ## test the engine xla with NVIDIA's plugin on a stand-in driver, and its budgets for an H100 (downloads 230 MB)
	@GO="$(GO)" scripts/xla-check.sh

onednn-check: bin/libmetrix_onednn.so ## test the oneDNN engine with the releases' oneDNN 3, and compare its bits with the installed one's
	@scripts/onednn-check.sh

onnx-check: bin/libmetrix_onednn.so ## run exported networks with onnxruntime, and each kind of model in each of its consumers
	@bin/onnx/bin/python -c 'import onnxruntime, onnx, PIL' 2>/dev/null || \
		{ python3 -m venv bin/onnx && bin/onnx/bin/pip install -q --no-compile onnxruntime onnx numpy 'pillow<13'; }
	PYTHONDONTWRITEBYTECODE= METRIX_ONEDNN_SHIM=$(abspath $(wildcard $<)) METRIX_ONNXRUNTIME_PYTHON=$(CURDIR)/bin/onnx/bin/python \
		GO="$(GO)" scripts/gotest.sh -count=1 -run 'TestONNXRuntime|TestEveryModelInEveryConsumer' ./internal/models/weights ./internal/command

export-check: bin/libmetrix_onednn.so bin/pytorch/installed ## run the code of the export guide and of model cards, with the oldest timm that they name; needs micromamba
	PYTHONDONTWRITEBYTECODE= METRIX_ONEDNN_SHIM=$(abspath $(wildcard $<)) METRIX_TIMM_PYTHON=$(CURDIR)/bin/pytorch/bin/python \
		GO="$(GO)" scripts/gotest.sh -count=1 -run TestTheCodeOfTheExportGuide ./internal/command

bin/pytorch/installed: scripts/pytorch-env.sh
	$< $(CURDIR)/$(@D)
	@touch $@

huggingface-check: ## load exported networks of every architecture with the newest timm, transformers and sentence-transformers from Python packages
	@bin/timm/bin/python -c 'import timm, sentence_transformers, onnxruntime' 2>/dev/null || \
		{ python3 -m venv bin/timm && bin/timm/bin/pip install -q timm 'transformers>=5' 'sentence-transformers>=6.3' onnxruntime 'pillow<13'; }
	METRIX_TIMM_PYTHON=$(CURDIR)/bin/timm/bin/python $(GO) test -count=1 -v -run 'TestExportToHuggingFace|TestTheCodeOfTheExportGuide' ./internal/command/

tensorboard-check: ## read the events of a run with TensorBoard's Python package
	@bin/tensorboard/bin/python -c 'import tensorboard' 2>/dev/null || \
		{ python3 -m venv bin/tensorboard && bin/tensorboard/bin/pip install -q tensorboard 'setuptools<80'; }
	METRIX_TENSORBOARD_PYTHON=$(CURDIR)/bin/tensorboard/bin/python $(GO) test -count=1 -v -run TestWhatPeopleSee ./worker/

store-check: ## test packs and output in an object store with a real S3 server, built from its Go module
	@GO="$(GO)" scripts/store-check.sh

pgvector-check: build ## run the pgvector guide against PostgreSQL from conda-forge, and compare its hits with those of metrix search
	@scripts/pgvector-check.sh

slurm-test: build ## train on a real Slurm of three nodes in namespaces while jobs are requeued and nodes lost; needs root
	@scripts/slurm-test.sh

kube-check: ## check the manifests with a real Kubernetes API server, built from its Go modules
	@scripts/kube-check.sh

kube-test: ## train on the cluster of the kubectl context CONTEXT while pods and a node fail; same result as on this machine
	@scripts/kube-test-empty.sh $(CONTEXT)
	@scripts/kube-test-kill.sh $(CONTEXT)
	@scripts/kube-test-ring.sh $(CONTEXT)
	@scripts/kube-test.sh $(CONTEXT)

upgrade-check: ## repeat the commands of release 0.7.0 (or of the commits FROM) on its files, and replace coordinators while a run goes on
	@scripts/upgrade-check.sh

images: ## build the container images with docker or buildah; IMAGES="coordinator worker worker-gpu"; CUDA=12 or 13
	@scripts/images.sh $(if $(CUDA),--build-arg CUDA=$(CUDA))

release: export METRIX_SETUP_PIP = yes
release: setup ## write an archive and a wheel to bin/release; needs micromamba, or PLATFORM=linux/arm64 or darwin/arm64
	@GO="$(GO)" scripts/release.sh

release-all: ## write the files of all platforms; with REGISTRY=HOST/PATH, the programs and the chart know their images
	@for platform in linux/amd64 linux/arm64 darwin/arm64; do $(MAKE) release PLATFORM=$$platform || exit; done

arm-check: ## build the archive and the wheel for linux/arm64, and train with them under qemu
	@$(MAKE) release PLATFORM=linux/arm64
	@scripts/arm-check.sh

release-check: huggingface-check onednn-check upgrade-check arm-check ## run what a release needs besides CI: the comparison with timm, the bundled oneDNN, the rolling upgrade, and arm64

runner-space: ## on a runner that GitHub hosts, delete unused SDKs to make room for the GPU image; elsewhere, do nothing
	@if [ "$${RUNNER_ENVIRONMENT:-}" = github-hosted ]; then sudo rm -rf /usr/local/lib/android /usr/share/dotnet /opt/ghc; fi

runner-python: ## in a GitHub workflow, give the later steps the Python of setup-micromamba, since Debian 12's is too old
	@echo /opt/mamba/envs/python/bin >>"$${GITHUB_PATH:?is set only in a workflow}"

publish: ## push the images and the chart of a tag to REGISTRY, and the files of release-all to GitHub
	@scripts/publish.sh

wheel-check: release ## test the wheel in fresh virtual environments: on glibc 2.28, its Python package and the notebook; EXTRA=cuda12 also installs XLA's plugin
	@scripts/wheel-check.sh

clean: ## remove built files
	rm -rf bin bench/out .gpu/lib
