// Trains the models of a shop every month, and rolls out the better ones. The stages call targets of the
// Makefile. FOOTFALL_NODE is a global variable of Jenkins with the address of a node; the credential footfall-token
// has a token for it.
pipeline {
    agent {
        docker {
            image 'golang:1.26.8-bookworm'
            // The stages install Debian's packages.
            args '--user root'
        }
    }
    options {
        disableConcurrentBuilds()
        timeout(time: 3, unit: 'HOURS')
    }
    triggers {
        cron('H 3 1 * *')
    }
    environment {
        FOOTFALL_TOKEN = credentials('footfall-token')
    }
    stages {
        stage('test') {
            steps {
                sh 'make test-python'
            }
        }
        stage('train') {
            steps {
                sh 'make models-train'
            }
        }
        stage('evaluate') {
            steps {
                sh 'make models-evaluate'
            }
        }
        stage('gate') {
            steps {
                sh 'make models-gate'
            }
        }
        stage('publish') {
            steps {
                sh 'make models-publish'
            }
        }
        stage('deploy') {
            steps {
                sh 'make models-deploy'
            }
        }
    }
    post {
        always {
            archiveArtifacts artifacts: 'build/training/evaluation/*.json', allowEmptyArchive: true
        }
    }
}
